// Generates load with Kafka's Java producer and consumer, in a process that runs LoadGenerator.java.

import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { processorUse } from '../process.ts'
import { peerPath } from './install.ts'
import { HOST } from './servers.ts'
import { KEYS, type Load, type LoadGenerator, type Records } from './types.ts'

const SOURCE = fileURLToPath(new URL('../../../bench/peers/LoadGenerator.java', import.meta.url))

export function javaGenerator(ports: readonly number[]): LoadGenerator {
  const brokers = ports.map((port) => `${HOST}:${port}`).join()
  const child = spawn('java', ['-cp', peerPath('kafka', 'lib', '*'), SOURCE, brokers], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  process.on('exit', () => child.kill('SIGKILL'))
  const replies = createInterface(child.stdout)[Symbol.asyncIterator]()
  const call = async (...words: readonly (string | number)[]): Promise<Load> => {
    child.stdin.write(`${words.join(' ')}\n`)
    const reply = await replies.next()
    if (reply.done === true) throw new Error(`the Java load generator exited in ${words[0]}`)
    return JSON.parse(reply.value) as Load
  }
  const wordsOf = ({ topics, valueBytes, keyed }: Records): (string | number)[] => [
    topics.join(),
    valueBytes,
    keyed ? KEYS : 0,
  ]
  return {
    closedLoop: (records, callers, seconds, recordsMax) =>
      call('closed-loop', ...wordsOf(records), seconds, callers, recordsMax),
    fixedRate: (records, perSecond, seconds) =>
      call('fixed-rate', ...wordsOf(records), seconds, perSecond),
    transactions: (records, producers, seconds, size) =>
      call('transactions', ...wordsOf(records), seconds, producers, size),
    consume: (topic, count) => call('consume', topic, count),
    get cpuSeconds() {
      return processorUse(child.pid).seconds
    },
  }
}
