// Runs the services of an Assignment, each with a client of its own, until SIGTERM. A service that
// fails reports that, and starts again.

import { once } from 'node:events'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import kafkajs from 'kafkajs'
import type * as Sdk from '../../../src/index.ts'
import { inheritedLogin } from '../../support/logins.ts'
import { retry } from '../clients/matrix/recipes/kafkajs.ts'
import { stopConsumer } from '../clients/matrix/recipes/kafkajs-consumer.ts'
import {
  type Assignment,
  idIn,
  inputOf,
  nameOf,
  outputOf,
  PARTITIONS,
  type Place,
  type Report,
  type Role,
} from './flows.ts'

interface Outgoing {
  readonly partition: number
  /** The record's id. */
  readonly key: string
  readonly value: string
}

const RECORD_BYTES = 800
const REPEAT_EVERY = 20
const RESTART_MS = 1000

const assignment = JSON.parse(process.argv[2] ?? '') as Assignment
const { role, seeds, deployment, intervalMs, batchRecords } = assignment
const sdk = createRequire(join(assignment.packageDir, 'package.json'))('eastguard') as typeof Sdk
const login = inheritedLogin()
let isStopping = false
let sent = 0
const stopped = once(process, 'SIGTERM').then(() => (isStopping = true))
process.stdin
  .resume()
  .on('end', () => process.exit(1))
  .unref()

function report(flow: number, ...reports: Report[]): void {
  const lines = reports.map((what) => JSON.stringify({ flow, role, atMs: Date.now(), ...what }))
  process.stdout.write(`${lines.join('\n')}\n`)
}

function connect(): Sdk.EastGuard {
  return new sdk.EastGuard({ ...login.sdk, seeds })
}

function connectKafka(): kafkajs.Kafka {
  const brokers = [...assignment.kafkaBrokers]
  return new kafkajs.Kafka({ ...login.kafkajs, brokers, retry, logLevel: kafkajs.logLevel.NOTHING })
}

async function keepSending(
  flow: number,
  send: (records: Outgoing[]) => Promise<readonly Place[]>,
  repeats: boolean,
): Promise<void> {
  for (let count = 0; ; count++) {
    if (isStopping) return
    const ids = Array.from({ length: batchRecords }, () => `${deployment}.${sent++}`)
    const due = sleep(2 * intervalMs * Math.random())
    const records = ids.map((key) => ({
      partition: count % PARTITIONS,
      key,
      value: key.padEnd(RECORD_BYTES),
    }))
    report(flow, ...ids.map((id): Report => ({ kind: 'sending', id })))
    for (let left = repeats && count % REPEAT_EVERY === 0 ? 2 : 1; left > 0; left--) {
      const places = await send(records)
      report(
        flow,
        ...places.map(
          ({ partition, offset }, i): Report => ({
            kind: 'acknowledged',
            id: ids[i] as string,
            partition,
            offset,
          }),
        ),
      )
    }
    await due
  }
}

async function sdkSource(flow: number): Promise<void> {
  await using client = connect()
  const producer = client.producer()
  const topic = inputOf(flow)
  await keepSending(
    flow,
    (records) =>
      Promise.all(
        records.map((each) => producer.send({ topic, ...each, deduplicationId: each.key })),
      ),
    true,
  )
}

async function kafkaSource(flow: number): Promise<void> {
  const producer = connectKafka().producer({ idempotent: true })
  const send = async (messages: Outgoing[]): Promise<Place[]> => {
    const [stored] = await producer.send({ topic: inputOf(flow), messages })
    return messages.map(({ partition }, i) => ({
      partition,
      offset: Number(stored?.baseOffset) + i,
    }))
  }
  await producer.connect()
  try {
    await keepSending(flow, send, false)
  } finally {
    await producer.disconnect()
  }
}

async function relay(flow: number): Promise<void> {
  await using client = connect()
  const name = nameOf(role, flow)
  const producer = client.producer({ transactionalId: name })
  await producer.init()
  const consumer = client.consumer({ group: name, topic: inputOf(flow), autoCommit: false })
  void stopped.then(() => client.close())
  const topic = outputOf(flow)
  await consumer.run({
    retry: { attempts: 10, isRetriable: (error) => error instanceof sdk.EastGuardError },
    eachBatch: ({ records }) =>
      producer.transaction(
        (tx) => tx.sendBatch(records.map(({ partition, value }) => ({ topic, partition, value }))),
        { consumer, records },
      ),
  })
}

async function worker(flow: number): Promise<void> {
  await using client = connect()
  void stopped.then(() => client.close())
  await client.consumer({ group: nameOf(role, flow), topic: outputOf(flow) }).run({
    concurrency: 8,
    nonBlockingRetries: true,
    retry: { attempts: Infinity },
    eachRecord: ({ partition, offset, value }, { attempt }) => {
      if (offset % 97 === 0 && attempt === 1) throw new Error('the provider is down')
      report(flow, { kind: 'handled', id: idIn(value), partition, offset })
    },
  })
}

async function reader(flow: number): Promise<void> {
  const consumer = connectKafka().consumer({ groupId: nameOf(role, flow), retry })
  const crashed = new Promise<Error>((resolve) =>
    consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || resolve(payload.error)),
  )
  try {
    await consumer.subscribe({ topic: outputOf(flow), fromBeginning: true })
    await consumer.run({
      autoCommitInterval: 1000,
      eachMessage: async ({ partition, message }) =>
        report(flow, {
          kind: 'handled',
          id: idIn(message.value),
          partition,
          offset: Number(message.offset),
        }),
    })
    const ended = await Promise.race([stopped, crashed])
    if (ended instanceof Error) throw ended
  } catch (error) {
    await consumer.disconnect()
    throw error
  }
  await stopConsumer(consumer)
}

const SERVICES: Record<Role, (flow: number) => Promise<void>> = {
  source: (flow) => (flow % 2 === 0 ? sdkSource(flow) : kafkaSource(flow)),
  relay,
  worker,
  reader,
}

async function supervise(flow: number): Promise<void> {
  try {
    await SERVICES[role](flow)
  } catch (error) {
    report(flow, { kind: 'failed', error: String(error) })
    await sleep(RESTART_MS)
    if (!isStopping) await supervise(flow)
  }
}

await Promise.all(assignment.flows.map(supervise))
// As docs/reference/kafka-clients.md advises: also on Kafka, a KafkaJS consumer never closes its
// connection to a coordinator that has crashed and come back.
if (role === 'reader') process.stdout.write('', () => process.exit())
