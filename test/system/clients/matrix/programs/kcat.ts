// Runs kcat and translates its input and output. See protocol.ts.

import assert from 'node:assert/strict'
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { crc32 } from 'node:zlib'
import { inheritedLogin } from '../../../../support/logins.ts'
import {
  FILLER,
  type Message,
  PARTITIONS,
  produce,
  programArguments,
  report,
  rounds,
} from './protocol.ts'

const { mode, brokers, topic, name } = programArguments()
const mechanism = process.env['KCAT_MECHANISM']
const login = [...inheritedLogin().kcat, ...(mechanism ? [`-Xsasl.mechanism=${mechanism}`] : [])]

let running: ChildProcessWithoutNullStreams | undefined
process.on('exit', () => running?.kill('SIGKILL')).on('SIGTERM', () => process.exit())

function kcat(...args: string[]): ChildProcessWithoutNullStreams {
  running = spawn('kcat', ['-b', brokers.join(','), ...login, ...args])
  return running
}

/** Chooses a key that librdkafka's partitioner maps to the partition. */
function inputLine({ partition, value }: Message): string {
  let key = 0
  while (crc32(String(key)) % PARTITIONS.length !== partition) key++
  return `${key}:${value}\n`
}

if (mode === 'group') {
  const child = kcat('-uf', 'record %p %s %o\n', '-Xauto.offset.reset=earliest', '-G', name, topic)
  child.on('close', () => process.exit(1))
  createInterface(child.stdout).on('line', (line) => console.log(line))
  createInterface(child.stderr).on('line', (line) => {
    if (/assigned: \S/.test(line)) console.log('joined')
    if (!line.includes('Reached end')) console.error(line)
  })
} else if (mode === 'transactional') {
  // Each run of kcat is one transaction, which it commits.
  await produce(async (messages) => {
    const child = kcat('-P', '-K:', '-t', topic, `-Xtransactional.id=${name}`)
    child.stderr.on('data', (chunk: Buffer) => process.stderr.write(chunk))
    child.stdin.end(messages.map(inputLine).join(''))
    const [code] = await once(child, 'close')
    if (code !== 0) throw new Error(`kcat exited with ${code}`)
  })
} else {
  const child = kcat(
    '-P',
    '-K:',
    '-vvv',
    '-t',
    topic,
    `-Xenable.idempotence=${mode === 'idempotent'}`,
  )
  child.on('close', () => process.exit(1))
  const unanswered: Message[] = []
  const send = (message: Message): void => {
    unanswered.push(message)
    child.stdin.write(inputLine(message))
  }
  createInterface(child.stderr).on('line', (line) => {
    // This line does not say which record has failed, so later ones could not be matched.
    assert.doesNotMatch(line, /Delivery failed/)
    const delivered = /delivered to partition (\d+)/.exec(line)?.[1]
    if (delivered === undefined) return console.error(line)
    const index = unanswered.findIndex(({ partition }) => partition === Number(delivered))
    const [message = assert.fail(line)] = unanswered.splice(index, 1)
    if (message !== FILLER) report('acked', [message])
  })
  setInterval(() => {
    if (unanswered.some((message) => message !== FILLER)) send(FILLER)
  }, 300)
  for await (const { messages } of rounds()) messages.forEach(send)
}
