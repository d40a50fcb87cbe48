// A model of the brokers' event loops, and Kafka clients that load them. The model shares nothing with
// the brokers' list prices: each frame on a client port costs the same time, and slows nothing down.

import assert from 'node:assert/strict'
import { EMPTY, fromUtf8, utf8 } from '../../../../src/base/bytes.ts'
import { batchesIn } from '../../../../src/model/batch/decode.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import { FrameReader } from '../../../../src/model/frame-reader.ts'
import type { RangeView } from '../../../../src/model/topic/metadata.ts'
import type { TopicPolicy } from '../../../../src/model/topic/policy.ts'
import type { Connection } from '../../../../src/ports/streams.ts'
import type { ServerPorts } from '../../../../src/server/types.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { brokerHost, CLIENT_PORT } from '../../../../src/sim/settings.ts'
import { answerOf, KafkaClient } from '../../../../src/sim/workloads/kafka-client.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import { readAll } from '../../../support/client/read.ts'
import { numbers } from '../../../support/groups/records.ts'
import { KAFKA_PORT, kafkaListener, SLOW_HEARTBEATS } from '../../../support/setups.ts'
import { simulate, type TestSetup } from '../../../support/simulate.ts'

/** A slow machine, so that few requests saturate it. */
const REQUEST_MS = 2.5
export const SPLIT = 'splitting a range to relieve a saturated leader'
const MOVE = 'rolling a segment early to relieve a saturated leader'
export const NO_RELIEF =
  'the event loop is saturated, but no permitted move or split would relieve it'

interface Writers {
  readonly topic: string
  /** Requests per second of all of them together. */
  readonly rate: number
  /** The partitions of the nth request. Default: one, in turn. */
  readonly partitionsOf?: (n: number) => readonly number[]
  readonly clients?: number
  readonly metadataAgeMs?: number
}

class Loaded {
  /** By broker: the share of its event loop that other work takes. */
  readonly background = new Map<number, number>()
  cluster!: Cluster
  private readonly acknowledged = new Map<string, Map<string, string>>()
  private running: Promise<void>[] = []
  private isRunning = true
  private clients = 0

  modelled(ports: ServerPorts): Partial<ServerPorts> {
    const { clock, streams, metrics } = ports
    let [busyMs, atMs, broker] = [0, clock.monotonic(), -1]
    const counted = (connection: Connection): Connection => {
      const handle = connection.handle.bind(connection)
      const frames = new FrameReader(2 ** 26)
      connection.handle = (handlers) =>
        handle({
          ...handlers,
          onData(chunk) {
            frames.push(chunk.slice(), () => {
              busyMs += REQUEST_MS
            })
            handlers.onData(chunk)
          },
        })
      return connection
    }
    return {
      streams: {
        connect: (address, options) => streams.connect(address, options),
        listen: (address, accept, options) => {
          broker = this.cluster.machines.findIndex(({ host }) => host === address.host)
          const isForClients = address.port === KAFKA_PORT || address.port === CLIENT_PORT
          return streams.listen(
            address,
            (one) => accept(isForClients ? counted(one) : one),
            options,
          )
        },
      },
      metrics: {
        ...metrics,
        eventLoopBusyMs: () => {
          busyMs += (clock.monotonic() - atMs) * (this.background.get(broker) ?? 0)
          atMs = clock.monotonic()
          return busyMs
        },
      },
    }
  }

  get loads(): readonly number[] {
    return this.cluster.machines.map(
      ({ metrics }) => metrics.readGauge('eastguard_event_loop_utilization') ?? assert.fail(),
    )
  }

  count(message: string): number {
    return this.cluster.logs.filter((line) => line.message === message).length
  }

  /** The splits, merges and moves of any cause. */
  get changes(): number {
    const isChange = /^(split a range|merged two ranges|rolling a segment early)/
    return this.cluster.logs.filter(({ message }) => isChange.test(message)).length
  }

  async create(topic: string, policy: Partial<TopicPolicy> = {}): Promise<void> {
    await this.cluster.admin.createTopic(topic, {
      policy: { partitions: 10, replicationFactor: 3, ...policy },
    })
  }

  async active(topic: string): Promise<readonly RangeView[]> {
    const { ranges } = await this.cluster.admin.describeTopic(topic)
    return ranges.filter(({ state }) => state === 'active')
  }

  /** The broker that leads each active range, in partition order. */
  async leaders(topic: string): Promise<readonly number[]> {
    return (await this.active(topic))
      .toSorted((a, b) => a.firstPartition - b.firstPartition)
      .map(({ segments }) => this.cluster.indexOf(segments.at(-1)?.replicas[0]))
  }

  /** Calls `step` at a steady rate, from `clients` loops that each await their call. */
  repeat(rate: number, clients: number, stepOf: () => (n: number) => Promise<void>): void {
    const { cluster } = this
    const loop = async (client: number): Promise<void> => {
      const step = stepOf()
      let dueMs = cluster.now + (1000 * client) / rate
      for (let n = client; this.isRunning; n++) {
        await cluster.sleep(dueMs - cluster.now)
        dueMs = Math.max(cluster.now, dueMs) + (1000 * clients) / rate
        await step(n)
      }
    }
    this.running.push(...numbers(clients).map(loop))
  }

  /** Kafka producers without idempotence, which send one record to each partition of a request. */
  produce({ topic, rate, partitionsOf = (n) => [n % 10], ...options }: Writers): void {
    const { clients = Math.ceil(rate / 20), metadataAgeMs = 5000 } = options
    this.repeat(rate, clients, () => {
      const route = this.router(topic, metadataAgeMs)
      return (n) =>
        route(partitionsOf(n), async (client, host, partitions) => {
          const value = `${this.cluster.now}/${n}`
          const partitionData = partitions.map((index) => ({ index, records: [batchOf(value)] }))
          const request = { acks: -1, timeoutMs: 5000, topicData: [{ name: topic, partitionData }] }
          const answer = await answerOf(client.call(host, PRODUCE, 9, request, 6000))
          const results = answer?.responses[0]?.partitionResponses ?? []
          for (const { index, errorCode, baseOffset } of results)
            if (errorCode === 0) this.onAcknowledged(topic, index, baseOffset, value)
          return answer !== undefined && results.every(({ errorCode }) => errorCode === 0)
        })
    })
  }

  /** Kafka consumers that each fetch all ten partitions, `rate` times a second at most. */
  consume(topic: string, consumers: number, rate: number): void {
    this.repeat(rate * consumers, consumers, () => {
      const route = this.router(topic, 60_000)
      const offsets = numbers(10).map(() => 0)
      return () =>
        route(numbers(10), async (client, host, asked) => {
          const partitions = asked.map((partition) => {
            return { partition, fetchOffset: offsets[partition] ?? 0, partitionMaxBytes: 2 ** 20 }
          })
          const request = { minBytes: 1, maxWaitMs: 500, topics: [{ topic, partitions }] }
          const answer = await answerOf(client.call(host, FETCH, 12, request))
          const results = answer?.responses[0]?.partitions ?? []
          for (const { partitionIndex: at, records } of results)
            offsets[at] = (offsets[at] ?? 0) + batchesIn(records ?? EMPTY).length
          return answer !== undefined && results.every(({ errorCode }) => errorCode === 0)
        })
    })
  }

  onAcknowledged(topic: string, partition: number, offset: number, value: string): void {
    const records = this.acknowledged.get(topic) ?? new Map<string, string>()
    this.acknowledged.set(topic, records.set(`${partition}/${offset}`, value))
  }

  async stop(): Promise<void> {
    this.isRunning = false
    await Promise.all(this.running)
    this.running = []
    this.isRunning = true
  }

  async assertNothingLost(): Promise<void> {
    for (const [topic, missing] of this.acknowledged) {
      for (const { partition, offset, value } of await readAll(this.cluster.client, topic))
        if (missing.get(`${partition}/${offset}`) === fromUtf8(value ?? EMPTY))
          missing.delete(`${partition}/${offset}`)
      assert.equal(missing.size, 0, `acknowledged records of ${topic} are missing`)
    }
  }

  /** Sends one request to each leader of the partitions. `send` returns false after an error. */
  private router(topic: string, metadataAgeMs: number) {
    const { cluster } = this
    const client = new KafkaClient(cluster.ports, `client-${this.clients++}`, true)
    const leaders = new Map<number, string>()
    let refreshAtMs = 0
    return async (
      partitions: readonly number[],
      send: (client: KafkaClient, host: string, partitions: readonly number[]) => Promise<boolean>,
    ): Promise<void> => {
      if (cluster.now >= refreshAtMs) {
        const via = cluster.machines.find(({ ready }) => ready)?.host ?? brokerHost(0)
        const answer = await answerOf(client.call(via, METADATA, 9, { topics: [{ name: topic }] }))
        for (const { partitionIndex, leaderId } of answer?.topics[0]?.partitions ?? []) {
          const host = answer?.brokers.find(({ nodeId }) => nodeId === leaderId)?.host
          if (host !== undefined) leaders.set(partitionIndex, host)
        }
        refreshAtMs = cluster.now + metadataAgeMs
      }
      const hosts = new Set(partitions.flatMap((partition) => leaders.get(partition) ?? []))
      const sent = Array.from(hosts, (host) =>
        send(
          client,
          host,
          partitions.filter((partition) => leaders.get(partition) === host),
        ),
      )
      if (hosts.size > 0 && (await Promise.all(sent)).every(Boolean)) return
      refreshAtMs = 0
      await cluster.sleep(200)
    }
  }
}

function batchOf(value: string): Uint8Array {
  const builder = new BatchBuilder()
  builder.append(utf8(value), utf8(value), [], Date.UTC(2026, 0, 1))
  return builder.finish()
}

/** Three brokers by default. Also checks that no acknowledged record is lost. */
export function withLoad(
  setup: TestSetup,
  run: (load: Loaded, cluster: Cluster) => Promise<void>,
): Promise<void> {
  const load = new Loaded()
  const defaults: TestSetup = {
    warmUpMs: 5000,
    deadlineMs: 1_800_000,
    prepare(cluster) {
      load.cluster = cluster
    },
    ports: (ports) => load.modelled(ports),
    settings: (broker) => ({
      metadataShards: 2,
      metadataTiming: SLOW_HEARTBEATS,
      connectionsMax: 1000,
      kafka: kafkaListener(broker),
    }),
  }
  return simulate(defaults, setup, async (cluster) => {
    await run(load, cluster)
    await load.stop()
    await load.assertNothingLost()
  })
}

/** Requests per second that keep an event loop 90 % busy. */
export const SATURATING = 900 / REQUEST_MS

export async function untilRelieved(load: Loaded, withinMs: number = 120_000): Promise<void> {
  const { cluster } = load
  const startMs = cluster.now
  while (Math.max(...load.loads) < 0.75 && cluster.now - startMs < withinMs)
    await cluster.sleep(1000)
  while (Math.max(...load.loads) >= 0.74 && cluster.now - startMs < withinMs)
    await cluster.sleep(1000)
  assert.ok(cluster.now - startMs < withinMs, `the loads are ${load.loads.join()}`)
}

export async function assertNoChanges(load: Loaded, forMs: number): Promise<void> {
  const { changes } = load
  await load.cluster.sleep(forMs)
  assert.equal(load.changes, changes)
}

/** Creates the topics, and returns those of the broker that leads most. */
export async function topicsOfOneLeader(load: Loaded, count: number): Promise<readonly string[]> {
  const topics = numbers(count).map((n) => `t${n}`)
  for (const topic of topics) await load.create(topic)
  await load.cluster.sleep(15_000)
  const leaders = (await Promise.all(topics.map((topic) => load.leaders(topic)))).flat()
  return numbers(3)
    .map((broker) => topics.filter((_, at) => leaders[at] === broker))
    .reduce((a, b) => (b.length > a.length ? b : a))
}

/** One broker leads all the busy ones of `topics` topics. */
export async function assertHandedOver(load: Loaded, topics: number): Promise<void> {
  const busy = await topicsOfOneLeader(load, topics)
  for (const topic of busy)
    load.produce({ topic, rate: SATURATING / busy.length, metadataAgeMs: 20_000 })
  await untilRelieved(load)
  const moves = load.count(MOVE)
  assert.ok(moves > 0 && moves <= busy.length / 2, `${moves} moves`)
  // The balancer has time to even out the counts.
  await load.cluster.sleep(50_000)
  assert.deepEqual([load.count(MOVE), load.count(SPLIT)], [moves, 0])
  assert.ok(Math.max(...load.loads) < 0.75, `the loads are ${load.loads.join()}`)
}
