// Retention and compaction go on while a broker is left, and after it is taken back.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MIB, type TopicPolicy } from '../../../src/model/topic/policy.ts'
import { readAll } from '../../support/client/read.ts'
import { NORMAL_MS, type SlowRun, slowRun } from './run.ts'

const TOPIC = 'cleaned'
const CHECK_MS = 1000

interface Written {
  readonly offset: number
  readonly key: string
  readonly value: string | null
  readonly sentMs: number
  readonly acknowledgedMs: number
}

type Stored = Pick<Written, 'offset' | 'key' | 'value'>

/** Starts a cluster and a writer. `valueOf` gets the number of the record. */
async function begin(
  run: SlowRun,
  brokers: number,
  policy: Partial<TopicPolicy>,
  valueOf: (id: number) => string | null,
): Promise<{ history: readonly Written[]; stopWriter: () => Promise<void> }> {
  await run.begin(brokers, { metadata_shards: 2, retention_check_ms: CHECK_MS })
  await run.createTopics(1)
  await run.client.admin().createTopic(TOPIC, { policy: { partitions: 1, ...policy } })
  const producer = run.client.producer({ lingerMs: 0 })
  const history: Written[] = []
  const stopWriter = run.repeat(200, async () => {
    const id = history.length
    // Every tenth key is written only once.
    const record = { key: id % 10 === 0 ? `once ${id}` : `key ${id % 7}`, value: valueOf(id) }
    const sentMs = run.now
    const { offset } = await producer.send({ topic: TOPIC, ...record })
    history.push({ ...record, offset, sentMs, acknowledgedMs: run.now })
  })
  run.sendEveryMs = 500
  await run.startLoad()
  return { history, stopWriter }
}

async function read(run: SlowRun): Promise<Stored[]> {
  const text = (bytes: Uint8Array | null): string | null => bytes && Buffer.from(bytes).toString()
  const records = await readAll(run.client, TOPIC, { from: 'earliest' })
  return records.map(({ offset, key, value }) => ({
    offset,
    key: text(key) ?? '',
    value: text(value),
  }))
}

function stored(history: readonly Written[]): Stored[] {
  return history.map(({ offset, key, value }) => ({ offset, key, value }))
}

/** Checks that the topic is a suffix of the history, and divides the history there. */
async function readSuffix(
  run: SlowRun,
  history: readonly Written[],
): Promise<{ deleted: readonly Written[]; kept: readonly Written[] }> {
  const { length } = history
  const records = (await read(run)).filter(({ offset }) => offset < length)
  const start = length - records.length
  const kept = history.slice(start, length)
  assert.deepEqual(records, stored(kept))
  return { deleted: history.slice(0, start), kept }
}

const RETENTION_MS = 4000
const VALUE_BYTES = 40 * 1024

const RETENTIONS = {
  age: {
    policy: { retentionMs: RETENTION_MS },
    valueBytes: 16,
    check: (nowMs: number, deleted: readonly Written[], kept: readonly Written[]): void => {
      const youngestDeletedMs = nowMs - (deleted.at(-1)?.sentMs ?? 0)
      assert.ok(youngestDeletedMs >= RETENTION_MS, `deleted after ${youngestDeletedMs} ms`)
      const oldestMs = nowMs - (kept[0]?.acknowledgedMs ?? 0)
      assert.ok(oldestMs <= 2 * RETENTION_MS + 2 * CHECK_MS, `kept for ${oldestMs} ms`)
    },
  },
  size: {
    policy: { retentionBytes: MIB },
    valueBytes: VALUE_BYTES,
    check: (_nowMs: number, _deleted: readonly Written[], kept: readonly Written[]): void => {
      // A record that is not acknowledged yet may count towards the limit.
      assert.ok((kept.length + 2) * VALUE_BYTES >= MIB, `only ${kept.length} records are kept`)
      // A quarter above the limit, and the writes of one check's interval.
      assert.ok((kept.length - 5) * VALUE_BYTES <= 1.25 * MIB, `${kept.length} records are kept`)
    },
  },
}

for (const [by, { policy, valueBytes, check }] of Object.entries(RETENTIONS)) {
  test(`retention by ${by} keeps its bounds while the leader is left and taken back, and frees its disk [long]`, () =>
    slowRun(1, async (run) => {
      const { history, stopWriter } = await begin(run, 3, policy, (id) =>
        String(id).padEnd(valueBytes),
      )
      const slow = run.replicasOf(TOPIC)[0] ?? assert.fail()
      const recover = run.slowDisk(slow, () => 500)
      await run.untilLeft(slow, TOPIC)
      const writtenBefore = history.length
      const stopChecks = run.repeat(2000, async () => {
        const { deleted, kept } = await readSuffix(run, history)
        check(run.now, deleted, kept)
      })
      await run.cluster.sleep(12_000)
      assert.deepEqual(run.degraded, [slow])
      const { deleted } = await readSuffix(run, history)
      assert.ok(deleted.length > writtenBefore, 'segments that opened without it are deleted too')
      assert.ok(run.copiesOn(slow, TOPIC) <= 8, `${run.copiesOn(slow, TOPIC)} copies`)

      recover()
      await run.untilBack(slow, TOPIC)
      await stopChecks()
      await stopWriter()
      await run.client.admin().alterTopic(TOPIC, { retentionMs: 1000 })
      await run.cluster.sleep(2 * 1000 + 2 * CHECK_MS)
      assert.deepEqual(await read(run), [])
      await run.cluster.until(
        'no broker has a copy',
        () => run.all.every((broker) => run.copiesOn(broker, TOPIC) === 0),
        10_000,
      )
    }))
}

const COMPACTED = { cleanupPolicy: 'compact', segmentEntries: 10 } as const

function valueOrTombstone(id: number): string | null {
  return id % 13 === 0 ? null : `value ${id}`
}

function latestOf(history: readonly Written[]): Stored[] {
  return stored(history.filter((each) => history.findLast(({ key }) => key === each.key) === each))
}

for (const brokers of [3, 4]) {
  test(`a compaction on request finishes while one broker of ${brokers} is left, with three copies [long]`, () =>
    slowRun(1, async (run) => {
      const { history, stopWriter } = await begin(run, brokers, COMPACTED, valueOrTombstone)
      const slow = run.replicasOf(TOPIC)[0] ?? assert.fail()
      run.slowDisk(slow, () => 500)
      await run.untilLeft(slow, TOPIC)
      const leftMs = run.now
      await run.cluster.sleep(10_000)
      await stopWriter()
      const admin = run.client.admin()
      assert.equal((await admin.compactTopic(TOPIC)).phase, 'done')
      assert.deepEqual(run.degraded, [slow])
      assert.deepEqual(await read(run), latestOf(history))
      const [topic] = await admin.describeTopics([TOPIC])
      const sealed = topic?.ranges[0]?.segments.slice(0, -1) ?? []
      assert.deepEqual(new Set(sealed.map(({ replicas }) => replicas.length)), new Set([3]))
      assert.ok(run.slowestSince(leftMs + 1000) < NORMAL_MS)
    }))
}

test('overwritten values are erased by their deadline while a broker is left and taken back [long]', () =>
  slowRun(1, async (run) => {
    const lagMs = 8000
    const policy = { ...COMPACTED, minCleanableRatio: 1, maxCompactionLagMs: lagMs }
    const { history, stopWriter } = await begin(run, 3, policy, valueOrTombstone)
    const slow = run.replicasOf(TOPIC)[1] ?? assert.fail()
    const recover = run.slowDisk(slow, () => 100)
    await run.untilLeft(slow, TOPIC)
    const stopChecks = run.repeat(3000, async () => {
      const due = history.filter(({ acknowledgedMs }) => acknowledgedMs < run.now - lagMs)
      const records = (await read(run)).filter(({ offset }) => offset < due.length)
      const latest = new Set(latestOf(due).map(({ offset }) => offset))
      assert.deepEqual(
        records.filter(({ offset }) => !latest.has(offset)),
        [],
      )
    })
    await run.cluster.sleep(2 * lagMs)
    assert.deepEqual(run.degraded, [slow])
    recover()
    await run.untilBack(slow, TOPIC)
    await stopChecks()
    await stopWriter()
    await run.client.admin().compactTopic(TOPIC)
    assert.deepEqual(await read(run), latestOf(history))
  }))
