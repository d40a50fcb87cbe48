// What happens to the cluster. Each event fails unless Kafka's metadata shows that it took effect.

import assert from 'node:assert/strict'
import type { Admin, RangeView } from '../../../../src/index.ts'
import { pause } from '../../../support/time.ts'
import { createTopics, deleteTopics, partitionsOf } from './clusters.ts'
import { measureLatency } from './latency.ts'
import type { RunningClient } from './running-client.ts'
import { FEED, type Workload } from './workload.ts'

const RESIZES = 4
/** Long enough for every producer to send while a broker is down, and again once it is back. */
const SETTLE_MS = 3000
const ROUNDS_BEFORE_MOVE = 12
const ROUNDS_AFTER_MOVE = 40
/** By then kafka-go and @platformatic/kafka have refreshed their metadata, and use the new leader. */
const REFRESH_MS = 6500
export const RECREATION = 'recreating the topics'

export const PLANNED = { latency, rolls, splits, drain, balancing, merges, recreation }
export const FAULTS = {
  restart: (workload: Workload) => takeDownInTurn(workload, 'stop'),
  kill: (workload: Workload) => takeDownInTurn(workload, 'kill'),
}

function adminOf({ cluster }: Workload): Admin {
  return cluster.admin ?? assert.fail('this event needs EastGuard')
}

function eachTopic(
  { topics }: Workload,
  change: (topic: string) => Promise<unknown>,
): Promise<unknown> {
  return Promise.all(topics.map(change))
}

/** Returns a function that lists the topics in which a leader has moved since this call. */
function watchMoves({ moves, topics }: Workload): () => string[] {
  const before = new Map(moves)
  return () => topics.filter((topic) => moves.get(topic) !== before.get(topic))
}

async function activeRanges(workload: Workload, topic: string): Promise<RangeView[]> {
  const { ranges } = await adminOf(workload).describeTopic(topic)
  return ranges
    .filter(({ state }) => state === 'active')
    .sort((a, b) => a.firstPartition - b.firstPartition)
}

async function splitWidest(workload: Workload, topic: string): Promise<void> {
  const width = (range: RangeView): number => range.endPartition - range.firstPartition
  const [widest = assert.fail()] = (await activeRanges(workload, topic)).sort(
    (a, b) => width(b) - width(a),
  )
  await adminOf(workload).splitRange(topic, widest.range)
}

/** The halves of a split range have different leaders. */
function spreadLeaders(workload: Workload): Promise<void> {
  return workload.step('spreading the leaders', () =>
    eachTopic(workload, (topic) => splitWidest(workload, topic)),
  )
}

async function epochs({ harness, topics }: Workload): Promise<Map<string, number>> {
  const partitions = await partitionsOf(harness, topics)
  return new Map(partitions.map(({ topic, leaderEpoch }) => [topic, leaderEpoch]))
}

/** Moves all partitions of each producer's topic once. The feeder's stay, so it is the control. */
async function latency(workload: Workload): Promise<void> {
  const { harness, feeder, moves } = workload
  const admin = adminOf(workload)
  const producers = [...workload.running.values()].filter(({ role }) => role !== 'consumer')
  const takeRounds = () =>
    new Map([feeder, ...producers].map((client) => [client, client.roundsMs.splice(0)]))
  const startMs = performance.now()
  takeRounds()
  await workload.step('the rounds before a move', () => workload.sendRounds(ROUNDS_BEFORE_MOVE))
  const before = takeRounds()
  const movesBefore = new Map(moves)
  const movesOf = (topic: string): number => (moves.get(topic) ?? 0) - (movesBefore.get(topic) ?? 0)
  await workload.step('one move', async () => {
    // The open segments are older than that, so they roll now, and the next ones only much later.
    const segmentMs = Math.round(performance.now() - startMs)
    await Promise.all(
      producers.map(({ topic }) =>
        admin.alterTopic(topic, { segmentMs, leaderRotation: 'round-robin' }),
      ),
    )
    const unmoved = new Set(producers)
    await harness.until('every topic that is written has moved', async () => {
      await workload.countMoves()
      for (const client of unmoved) {
        if (movesOf(client.topic) === 0 && !client.isStopped) continue
        await admin.alterTopic(client.topic, { segmentMs: 3_600_000, leaderRotation: 'sticky' })
        unmoved.delete(client)
      }
      return unmoved.size === 0
    })
    await pause(REFRESH_MS)
    await workload.sendRounds(ROUNDS_AFTER_MOVE)
  })
  const after = takeRounds()
  const durationsOf = (client: RunningClient) => ({
    before: before.get(client) ?? [],
    after: after.get(client) ?? [],
  })
  for (const client of producers) {
    const measured = measureLatency(durationsOf(client), durationsOf(feeder), movesOf(client.topic))
    console.log(`${client.program.name.padEnd(34)}${measured.detail}`)
    client.findings.push(...measured.findings)
  }
}

/** Segments roll by age, first with the same leader and then with the next one. */
async function rolls(workload: Workload): Promise<void> {
  const admin = adminOf(workload)
  const moved = watchMoves(workload)
  for (const leaderRotation of ['sticky', 'round-robin'] as const) {
    await workload.step(`${leaderRotation} rolls`, async () => {
      await eachTopic(workload, (topic) =>
        admin.alterTopic(topic, { segmentMs: 1000, leaderRotation }),
      )
      const before = await epochs(workload)
      await workload.harness.until('every topic that is written has rolled', async () => {
        await workload.countMoves()
        const now = await epochs(workload)
        return [...workload.running.values()].every(
          ({ topic, isStopped }) =>
            isStopped ||
            (leaderRotation === 'sticky'
              ? now.get(topic) !== before.get(topic)
              : moved().includes(topic)),
        )
      })
      await eachTopic(workload, (topic) =>
        admin.alterTopic(topic, { segmentMs: 3_600_000, leaderRotation: 'sticky' }),
      )
    })
  }
}

async function splits(workload: Workload): Promise<void> {
  const moved = watchMoves(workload)
  for (let i = 1; i <= RESIZES; i++)
    await workload.step(`split ${i}`, () =>
      eachTopic(workload, (topic) => splitWidest(workload, topic)),
    )
  assert.deepEqual(moved(), workload.topics)
}

async function merges(workload: Workload): Promise<void> {
  if ((await activeRanges(workload, FEED)).length === 1) await splits(workload)
  // A drain can leave one broker leading all ranges of a topic, and then no merge moves a leader.
  while (workload.topics.some((topic) => workload.leadersOf(topic).size === 1))
    await spreadLeaders(workload)
  const moved = watchMoves(workload)
  const { length } = await activeRanges(workload, FEED)
  for (let i = 1; i < length; i++) {
    await workload.step(`merge ${i}`, () =>
      eachTopic(workload, async (topic) => {
        const [left = assert.fail(), right = assert.fail()] = await activeRanges(workload, topic)
        await adminOf(workload).mergeRanges(topic, left.range, right.range)
      }),
    )
  }
  assert.deepEqual(moved(), workload.topics)
}

async function topicsLedBy({ harness, topics }: Workload, broker: number): Promise<Set<string>> {
  const led = (await partitionsOf(harness, topics)).filter(({ leaderId }) => leaderId === broker)
  return new Set(led.map(({ topic }) => topic))
}

/** Of the brokers that the consumers read from, drains the one that leads in the most topics. */
async function drain(workload: Workload): Promise<void> {
  const admin = adminOf(workload)
  const { brokers } = await admin.describeCluster()
  const candidates = await Promise.all(
    brokers.map(async (broker) => ({
      ...broker,
      led: await topicsLedBy(workload, broker.nodeNumber),
    })),
  )
  const [{ nodeId, nodeNumber } = assert.fail()] = candidates
    .filter(({ led }) => led.has(FEED))
    .sort((a, b) => b.led.size - a.led.size)
  await workload.step('a drain', async () => {
    await admin.setBrokerRole(nodeId, 'draining')
    await workload.harness.until(
      'the drained broker leads nothing',
      async () => (await topicsLedBy(workload, nodeNumber)).size === 0,
    )
  })
}

/** The drained broker returns. Nothing else rolls, so only the balancer can make it a leader. */
async function balancing(workload: Workload): Promise<void> {
  const admin = adminOf(workload)
  const drained = (await admin.describeCluster()).brokers.find(({ role }) => role === 'draining')
  if (drained === undefined) return drain(workload).then(() => balancing(workload))
  await workload.step('balancing', async () => {
    await admin.setBrokerRole(drained.nodeId, 'member')
    await workload.harness.until(
      'the balancer has moved leaders',
      async () =>
        (await topicsLedBy(workload, drained.nodeNumber)).size >= workload.topics.length / 4,
    )
  })
}

/** The clients keep running, but nothing is sent while a topic does not exist. */
async function recreation(workload: Workload): Promise<void> {
  const { harness, topics, feeder } = workload
  if ((await epochs(workload)).get(FEED) === 1) await rolls(workload)
  await harness.until('the old log is longer than the new one will be', () => feeder.progress > 5)
  await workload.check()
  await workload.step(RECREATION, async () => {
    for (const topic of topics) {
      await deleteTopics(harness, [topic])
      await createTopics(harness, [topic])
    }
    // As in Kafka, a consumer resets its position only while that is beyond the end of the log.
    feeder.sendRound()
    await workload.untilIdle()
  })
}

/** Each broker has its turn, so every leader and every coordinator is hit. */
async function takeDownInTurn(workload: Workload, how: 'stop' | 'kill'): Promise<void> {
  const { cluster } = workload
  // Kafka spreads a topic's leaders from the start.
  for (let i = 0; i < 2 && cluster.admin !== undefined; i++) await spreadLeaders(workload)
  const moved = watchMoves(workload)
  for (const [index, broker] of cluster.brokers.entries()) {
    workload.announce(`${how} broker ${index + 1}`)
    await broker[how]()
    await workload.harness.until(
      'the other brokers have taken over',
      async () => (await topicsLedBy(workload, index + 1)).size === 0,
    )
    await workload.countMoves()
    await pause(SETTLE_MS)
    await broker.restart()
    await cluster.healthy()
    await pause(SETTLE_MS)
  }
  await workload.step('the recovery', () => cluster.healthy())
  assert.deepEqual(moved(), workload.topics)
}
