// Producers with their default settings, which are not idempotent, write through planned changes
// while other processes compete for the CPU. Every record must be stored once, in its key's order.

import assert from 'node:assert/strict'
import { availableParallelism } from 'node:os'
import { Producer, stringSerializers } from '@platformatic/kafka'
import kafkajs from 'kafkajs'
import type { Admin } from '../../../src/index.ts'
import { pause } from '../../support/time.ts'
import { type Harness, readAll } from './harness.ts'
import { kcat } from './install.ts'

const TOPIC = 'ordered'
const KEYS = 16
const RESIZES = 10

/** Stops the producer, and resolves with the number of records that it sent for each key. */
type Stop = () => Promise<Map<string, number>>

export async function order(harness: Harness): Promise<void> {
  const { cluster, native } = await harness.startCluster({ config: { drain_timeout_ms: 10_000 } })
  const admin = native.admin()
  await admin.createTopic(TOPIC, { policy: { partitions: 8, retentionMs: -1 } })
  for (let i = 0; i < availableParallelism(); i++)
    harness.start('busy loop', [process.execPath, '-e', `while (process.ppid === ${process.pid});`])
  const producers = [
    withKcat(harness, 'kcat'),
    withKcat(harness, 'kcat-refreshing', 'topic.metadata.refresh.interval.ms=700'),
    withKcat(harness, 'kcat-acks-0', 'acks=0'),
    await withKafkajs(harness),
    withPlatformatic(harness),
  ]
  console.log('splitting and merging')
  for (let i = 0; i < RESIZES; i++) await pause(1500).then(() => resize(admin, i % 5 < 3))
  for (const broker of cluster.brokers) {
    console.log(`restarting ${broker.name}`)
    await broker.stop()
    await broker.restart()
    await cluster.healthy()
  }
  console.log('waiting for the balancer')
  await pause(15_000)
  const sent = new Map(
    (await Promise.all(producers.map((stop) => stop()))).flatMap((each) => [...each]),
  )
  // Records with acks=0 may still be on their way.
  await pause(3000)
  const stored = new Map<string, number>()
  for (const { key, value } of await readAll(native, TOPIC)) {
    assert.equal(Number(value), stored.get(key) ?? 0, `the next record of the key ${key}`)
    stored.set(key, Number(value) + 1)
  }
  assert.deepEqual(stored, sent)
  console.log(`${[...sent.values()].reduce((sum, count) => sum + count)} records are in order`)
}

async function resize(admin: Admin, splits: boolean): Promise<void> {
  const active = (await admin.describeTopic(TOPIC)).ranges.filter(({ state }) => state === 'active')
  const [first, second] = active.toSorted((a, b) => a.firstPartition - b.firstPartition)
  const wide = active.find(({ firstPartition, endPartition }) => endPartition - firstPartition > 1)
  if (splits && wide !== undefined) await admin.splitRange(TOPIC, wide.range)
  else if (first !== undefined && second !== undefined)
    await admin.mergeRanges(TOPIC, first.range, second.range)
}

function keysOf(name: string): string[] {
  return Array.from({ length: KEYS }, (_, i) => `${name}/${i}`)
}

function withKcat(harness: Harness, name: string, ...settings: string[]): Stop {
  const flags = settings.flatMap((setting) => ['-X', setting])
  const program = harness.start(
    name,
    kcat('-b', harness.brokers, '-t', TOPIC, '-P', '-K', ' ', ...flags),
  )
  let rounds = 0
  const timer = setInterval(() => {
    program.child.stdin.write(
      keysOf(name)
        .map((key) => `${key} ${rounds}\n`)
        .join(''),
    )
    rounds++
  }, 20)
  harness.cleanups.push(() => clearInterval(timer))
  return async () => {
    clearInterval(timer)
    await harness.stop(program)
    return new Map(keysOf(name).map((key) => [key, rounds]))
  }
}

async function withKafkajs(harness: Harness): Promise<Stop> {
  const kafka = new kafkajs.Kafka({
    brokers: harness.brokers.split(','),
    logLevel: kafkajs.logLevel.NOTHING,
  })
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
  harness.cleanups.push(() => producer.disconnect())
  await producer.connect()
  return sendInTurn(harness, 'kafkajs', (key, value) =>
    producer.send({ topic: TOPIC, messages: [{ key, value }] }),
  )
}

function withPlatformatic(harness: Harness): Stop {
  const bootstrapBrokers = harness.brokers.split(',')
  const producer = new Producer({
    clientId: 'order',
    bootstrapBrokers,
    serializers: stringSerializers,
  })
  harness.cleanups.push(() => producer.close())
  return sendInTurn(harness, 'platformatic', (key, value) =>
    producer.send({ messages: [{ topic: TOPIC, key, value }] }),
  )
}

/** These clients retry each call by itself, so a key's next record waits for the previous one. */
function sendInTurn(
  harness: Harness,
  name: string,
  send: (key: string, value: string) => Promise<unknown>,
): Stop {
  const state = { isStopped: false }
  const sendAll = async (key: string): Promise<[string, number]> => {
    let count = 0
    for (; !state.isStopped; await pause(50)) await send(key, String(count++))
    return [key, count]
  }
  const results = Promise.allSettled(keysOf(name).map(sendAll))
  const stop = () => {
    state.isStopped = true
    return results
  }
  harness.cleanups.push(stop)
  return async () =>
    new Map(
      (await stop()).map((result) => {
        if (result.status === 'fulfilled') return result.value
        throw new Error(`a send of ${name} failed`, { cause: result.reason })
      }),
    )
}
