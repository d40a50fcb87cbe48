// Scenarios in which `eg-cli produce` is interrupted and resumed, for the brokers of any release.

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import {
  assertSameByKey,
  KEYS,
  keyedLine,
  keyedLines,
  keyOf,
  ProduceRun,
  WAIT_MS,
} from '../../support/cli/produce-runs.ts'
import { addService, loginAs } from '../../support/deployment.ts'
import type { LocalBroker, LocalCluster } from '../../support/local-cluster.ts'
import { deferred, within } from '../../support/time.ts'

/** The default `max_message_bytes`, less the batch header and the most that the SDK adds to a record. */
const KEY_AND_VALUE_BYTES_MAX = 1024 * 1024 - 61 - 26
const QUOTA_BYTES_PER_SECOND = 48 * 1024
/** Long enough for a consumer that follows the topic to see every record. */
const KEPT_MS = 8000

export async function valuesOf(client: EastGuard, topic: string): Promise<string[]> {
  const values: string[] = []
  for await (const { value } of client.consumer({ topic, stopAtEnd: true }))
    values.push(String(value))
  return values
}

async function leaderOf(
  cluster: LocalCluster,
  client: EastGuard,
  topic: string,
  rangeId: number,
): Promise<LocalBroker> {
  const { ranges } = await client.admin().describeTopic(topic)
  const { brokers } = await client.admin().describeCluster()
  const node = ranges.find(({ range }) => range === rangeId)?.segments.at(-1)?.replicas[0]
  const leader = brokers.find(({ nodeId }) => nodeId === node)
  return (
    cluster.brokers.find(({ name }) => name === leader?.displayName) ?? assert.fail('no leader')
  )
}

function largestLine(number: number): string {
  return keyedLine(number, KEY_AND_VALUE_BYTES_MAX - keyOf(keyedLine(number)).length)
}

/** Loads 26 MB in four runs, while another client's transaction is open in every partition. */
export async function throughFaults(t: TestContext, cluster: LocalCluster): Promise<void> {
  const topic = 'lines'
  await using client = cluster.connect()
  const admin = client.admin()
  await admin.createTopic(topic, { policy: { partitions: 4, replicationFactor: 3 } })
  const lines = keyedLines(120_000)
  const [largest, tooLarge] = [100_000, 110_000]
  lines[largest - 1] = largestLine(largest)
  lines[tooLarge - 1] = `${largestLine(tooLarge)}.`
  const start = (at?: number) => new ProduceRun(t, cluster.seeds, topic, lines, at)

  const [isOpen, opened] = deferred()
  const [mayCommit, commit] = deferred()
  const foreign = [0, 1, 2, 3].map((partition) => `other-${partition}\t`)
  await addService(cluster.seeds, 'other', { topics: [topic], transactionalIds: ['other'] })
  await using otherClient = new EastGuard({ ...loginAs('other').sdk, seeds: cluster.seeds })
  const other = otherClient.producer({ transactionalId: 'other', transactionTimeoutMs: 600_000 })
  const transaction = other.transaction(async (tx) => {
    await tx.sendBatch(foreign.map((value, partition) => ({ topic, partition, value })))
    opened()
    await mayCommit
  })
  // The client closes only once the transaction has ended.
  using _ = { [Symbol.dispose]: commit }
  await Promise.race([isOpen, transaction])

  const first = start()
  await first.feed(10_000)
  const split = admin.splitRange(topic, 0)
  await first.feedDuring(split, 30_000)
  await first.feed(45_000)
  const afterSplit = await first.interrupt()
  assert.ok(afterSplit > 30_000, first.err)

  const [child] = await split
  const second = start(afterSplit)
  const leader = await leaderOf(cluster, client, topic, child.range)
  await second.feed(65_000)
  await second.feedDuring(leader.end('SIGKILL'), 75_000)
  await second.feed(80_000)
  const afterKill = await second.interrupt()
  assert.ok(afterKill > 75_000, second.err)
  assert.ok(first.waitedForRecords || second.waitedForRecords, 'Ctrl-C met records in flight')

  const third = start(afterKill)
  await third.feed(lines.length)
  assert.equal(await third.stopped(1), tooLarge)
  assert.match(third.err, /RECORD_TOO_LARGE/)
  lines[tooLarge - 1] = largestLine(tooLarge)
  await start(tooLarge).finish()

  const committed = client.consumer({ topic, stopAtEnd: true, onOpenTransaction: 'stop' })
  for await (const { offset } of committed) assert.fail(`the transaction ended before ${offset}`)
  commit()
  await transaction
  assertSameByKey(await valuesOf(client, topic), [...foreign, ...lines])
  assert.notEqual(await leaderOf(cluster, client, topic, child.range), leader)
  t.diagnostic(`resumed at ${afterSplit} and ${afterKill}`)
}

/**
 * Loads a compacted topic and one with short retention at once, under one quota. The input is larger
 * than the largest window, which would take longer than the delivery time-out at that rate.
 */
export async function underQuota(t: TestContext, cluster: LocalCluster): Promise<void> {
  await using client = cluster.connect()
  const admin = client.admin()
  const lines = keyedLines(50_000)
  const shape = { partitions: 4, replicationFactor: 3, segmentMs: 1000 }
  const [compacted, expiring] = ['lines-compacted', 'lines-expiring']
  await admin.createTopic(compacted, {
    policy: { ...shape, cleanupPolicy: 'compact', minCompactionLagMs: KEPT_MS },
  })
  await admin.createTopic(expiring, { policy: { ...shape, retentionMs: `${KEPT_MS}ms` } })
  await client.access().setQuota('service', { produceBytesPerSecond: QUOTA_BYTES_PER_SECOND })

  const interrupt = async (topic: string) => {
    const seen: string[] = []
    const consumer = client.consumer({ topic })
    const following = (async () => {
      for await (const { value } of consumer) seen.push(String(value))
    })()
    const hasSeen = (count: number) =>
      Promise.race([
        following,
        within(2 * WAIT_MS, `${count} records of ${topic} are read`, () => seen.length >= count),
      ])
    const run = new ProduceRun(t, cluster.seeds, topic, lines)
    void run.feed(lines.length)
    await hasSeen(3 * KEYS)
    const resumeAt = await run.interrupt()
    assert.ok(run.waitedForRecords, run.err)
    assert.ok(resumeAt < lines.length / 4, `the quota holds the input back: ${run.err}`)
    // The second run meets a topic from which records of the first are gone.
    await within(
      WAIT_MS,
      `${topic} has dropped records`,
      async () => {
        if (topic === compacted) await admin.compactTopic(topic)
        return (await valuesOf(client, topic)).length < resumeAt - 1
      },
      500,
    )
    t.diagnostic(`${topic} resumed at ${resumeAt}`)
    return async (): Promise<void> => {
      await new ProduceRun(t, cluster.seeds, topic, lines, resumeAt).finish()
      await hasSeen(lines.length)
      await Promise.all([consumer.close(), following])
      assertSameByKey(seen, lines)
      const ends = await admin.listOffsets(topic, 'latest')
      assert.equal(
        ends.reduce((sum, { offset }) => sum + offset, 0),
        lines.length,
      )
    }
  }
  const resumes = await Promise.all([compacted, expiring].map(interrupt))
  await client.access().setQuota('service', { produceBytesPerSecond: 0 })
  for (const resume of resumes) await resume()
  const newest = new Map((await valuesOf(client, compacted)).map((line) => [keyOf(line), line]))
  assertSameByKey([...newest.values()], lines.slice(-KEYS))
}
