// Suspects, waiting records, the rate limit and the grace time beside the other features. The workers
// log in with only the grants of a member.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RunOptions } from '../../../src/client/run/api.ts'
import { RetryAfter } from '../../../src/client/run/retry-after.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, groupGrant, login, topicGrant } from '../../support/access.ts'
import {
  openTransaction,
  replaceAll,
  restartAll,
  setDisksFull,
  writeHistory,
} from '../../support/cluster-events.ts'
import { numbers } from '../../support/groups/records.ts'
import { SECURED_CROWD, SLOW_HEARTBEATS, WITH_RESERVE } from '../../support/setups.ts'
import { simulate, type TestSetup } from '../../support/simulate.ts'
import { createFilled, uncommittedOf, values, withTopic } from '../groups/support.ts'
import { OBJECT_STORE } from '../object-storage/support.ts'
import { Finished, HOUR_MS, send, startWorker } from './support.ts'

const SETUP: TestSetup = {
  settings: {
    ...WITH_RESERVE,
    objectStore: OBJECT_STORE,
    metadataShards: 1,
    metadataTiming: SLOW_HEARTBEATS,
    defaultReplicationFactor: 3,
  },
  client: { credentials: login('worker') },
  warmUpMs: 5000,
  deadlineMs: HOUR_MS,
}
const UNLIMITED = { concurrency: 4, nonBlockingRetries: true, retry: { attempts: Infinity } }
const COMPACTED = { cleanupPolicy: 'compact,delete' }

function withCluster(policy: object, body: (c: Cluster) => Promise<void>): Promise<void> {
  return simulate(SECURED_CROWD, SETUP, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 2, ...policy } })
    await addUser(c, 'worker', topicGrant('consume', 't'), groupGrant('consume', 'g'))
    await body(c)
  })
}

/** Finishes all records but those of the key 'late', which waits for an hour. */
async function leaveWaiting(c: Cluster, done: Finished, finished: number): Promise<void> {
  const { consumer } = startWorker(c, {
    ...UNLIMITED,
    eachRecord: (record) => {
      if (String(record.key) === 'late') throw new RetryAfter(HOUR_MS, { usesAttempt: true })
      done.add(record)
    },
  })
  await c.until(() => done.count === finished)
  await consumer.close()
}

/** Writes a record that ends four workers. Commits name it in the last three. */
async function leaveSuspect(c: Cluster, run: RunOptions = UNLIMITED): Promise<void> {
  await send(c, 1, () => 'suspect')
  for (const _ of numbers(4)) {
    const { process } = startWorker(c, (own) => ({ ...run, eachRecord: () => own.crash() }))
    await c.until(() => !process.alive)
  }
}

/** Retries both, and checks their histories and the rate limit. */
async function assertResumed(
  c: Cluster,
  done: Finished,
  records: number,
  crashesKept = 3,
): Promise<void> {
  const firsts: Record<string, unknown> = {}
  const times: number[] = []
  assert.equal(await c.admin.retryAllRecords('g'), 2)
  const { consumer, ended } = startWorker(c, {
    ...UNLIMITED,
    rateLimit: { calls: 1, intervalMs: 50 },
    eachRecord: (record, { attempt, crashes }) => {
      firsts[String(record.key)] ??= { attempt, crashes }
      times.push(c.now)
      done.add(record)
    },
  })
  await c.until(() => done.count >= records)
  await consumer.close()
  assert.deepEqual(firsts, {
    late: { attempt: 2, crashes: 0 },
    suspect: { attempt: 1, crashes: crashesKept },
  })
  assert.ok(times.every((ms, i) => ms - (times[i - 1] ?? 0) > 49.99))
  assert.deepEqual(
    [await ended, done.wrong, (await c.admin.describeGroup('g')).lag],
    [undefined, [], 0],
  )
}

const EVENTS: Readonly<Record<string, (c: Cluster) => Promise<unknown>>> = {
  compaction: (c) => c.admin.compactTopic('t'),
  'a split': (c) => c.admin.splitRange('t', 0),
  // One of them leads the topic, and one the group's offsets.
  ...Object.fromEntries(
    numbers(3).map((n) => [`the loss of broker ${n}`, async (c: Cluster) => c.kill(n)]),
  ),
  'a restart of all brokers': restartAll,
  'an open transaction': openTransaction,
  'full disks': (c) => setDisksFull(c, true),
}

for (const [name, event] of Object.entries(EVENTS))
  test(`a suspect keeps its crashes, and a waiting record its attempts, through ${name}`, () =>
    withCluster(COMPACTED, async (c) => {
      const done = new Finished()
      await send(c, 20, (n) => (n === 5 ? 'late' : `k${n % 4}`))
      await leaveWaiting(c, done, 19)
      await leaveSuspect(c)
      await event(c)
      await assertResumed(c, done, 21)
    }))

test('a restore keeps the attempts, and those crashes that counted against a suspect before its last call', () =>
  withCluster({}, async (c) => {
    const done = new Finished()
    await send(c, 20, (n) => (n === 5 ? 'late' : `k${n % 4}`))
    await leaveWaiting(c, done, 19)
    await leaveSuspect(c)
    await c.admin.backup()
    await c.admin.deleteTopic('t')
    await c.admin.restore({ topic: 't' })
    await assertResumed(c, done, 21, 1)
  }))

test('a key that waits in 200 segments catches up after the replacement of every broker and a restart', () =>
  withCluster({}, async (c) => {
    const done = new Finished()
    await writeHistory(c, 200, () => send(c, 5, (n) => (n === 0 ? 'late' : `k${n}`)))
    await leaveWaiting(c, done, 800)
    await leaveSuspect(c)
    await replaceAll(c)
    await restartAll(c)
    await assertResumed(c, done, 1001)
  }))

for (const [mode, run] of Object.entries({ 'one slot': {}, 'non-blocking retries': UNLIMITED })) {
  const finish = async (c: Cluster): Promise<unknown> => {
    const calls: unknown[] = []
    const { ended } = startWorker(
      c,
      { ...run, eachRecord: ({ offset }, { crashes }) => calls.push({ offset, crashes }) },
      { stopAtEnd: true },
    )
    return (await ended) ?? calls
  }

  test(`the record that replaces a compacted suspect has none of its crashes, with ${mode}`, () =>
    withCluster({ ...COMPACTED, partitions: 1 }, async (c) => {
      await leaveSuspect(c, run)
      await send(c, 1, () => 'suspect')
      await c.admin.compactTopic('t')
      assert.deepEqual(await finish(c), [{ offset: 1, crashes: 0 }])
      assert.deepEqual((await c.admin.describeProgress('g')).waitingRecords, [])
    }))

  test(`a suspect that retention has removed can be given up, with ${mode}`, () =>
    withCluster({ partitions: 1, segmentMs: 1000, retentionMs: 30_000 }, async (c) => {
      await leaveSuspect(c, run)
      await c.sleep(30_000)
      await send(c, 1, () => 'suspect')
      assert.match(((await finish(c)) as { hint: string }).hint, /give-up-record g t 0 0\b/)
      await c.admin.giveUpRecord('g', { topic: 't', partition: 0, offset: 0 })
      assert.deepEqual(await finish(c), [{ offset: 1, crashes: 0 }])
    }))
}

/** Calls of a second that listen to their signal, as `fetch` does, so an aborted one repeats. */
function listening(c: Cluster, called: Finished): RunOptions {
  return {
    ...UNLIMITED,
    rateLimit: { calls: 3, intervalMs: 1000 },
    eachRecord: (record, { signal }) => {
      called.add(record)
      signal.addEventListener('abort', () => {})
      return c.sleep(1000)
    },
  }
}

for (const [name, event] of Object.entries(EVENTS))
  test(`a close repeats no running call beside ${name}`, () =>
    withCluster(COMPACTED, async (c) => {
      await send(c, 90, String)
      const called = new Finished()
      const { consumer } = startWorker(c, listening(c, called))
      await c.until(() => called.count > 3)
      await Promise.all([consumer.close(), event(c)])
      const next = startWorker(c, listening(c, called))
      await c.until(() => called.count > 12)
      await next.consumer.close()
      startWorker(c, { eachRecord: called.add })
      await c.until(async () => (await c.admin.describeGroup('g')).lag === 0)
      assert.deepEqual([called.count, called.wrong], [90, []])
    }))

test('a deploy of 80 members repeats no running call', () =>
  withCluster({ partitions: 128 }, async (c) => {
    const called = new Finished()
    const old = numbers(80).map(() => startWorker(c, listening(c, called)))
    await c.sleep(3000)
    await send(c, 2500, String)
    await Promise.all(
      old.map(async ({ consumer }, n) => {
        await c.sleep(100 * n)
        startWorker(c, listening(c, called))
        await consumer.close()
      }),
    )
    assert.ok(called.count < 2500)
    await c.until(async () => (await c.admin.describeGroup('g')).lag === 0, 60_000)
    assert.deepEqual([called.count, called.wrong], [2500, []])
  }))

test("a call commits its transaction in the grace time of its client's close", () =>
  withTopic({ records: 1 }, async (c) => {
    await createFilled(c, 'out', 1)
    const client = c.connect()
    const producer = client.producer({ transactionalId: 'x' })
    await client.consumer({ group: 'g', topic: 't' }).run({
      eachRecord: (_, { signal }) =>
        producer.transaction(async (tx) => {
          await tx.send({ topic: 'out', value: 'debit' })
          void client.close()
          await c.sleep(1000)
          signal.throwIfAborted()
          await tx.send({ topic: 'out', value: 'credit' })
        }),
    })
    assert.deepEqual([await values(c, 'out'), await uncommittedOf(c)], [['debit', 'credit'], []])
  }))

test('a call whose record is deleted in the grace time is committed', () =>
  withTopic({ records: 1 }, async (c) => {
    const consumer = c.connect().consumer({ group: 'g', topic: 't' })
    await consumer.run({
      eachRecord: async (_, { signal }) => {
        void consumer.close()
        await c.admin.deleteRecords('t', 'latest')
        signal.throwIfAborted()
      },
    })
    assert.deepEqual(await uncommittedOf(c), [])
  }))

test('a record that only waits for the rate limit is not blamed for crashes', () =>
  withTopic({}, async (c) => {
    await send(c, 12, String)
    const crashes: unknown[] = []
    const run: RunOptions = {
      concurrency: 4,
      rateLimit: { calls: 1, intervalMs: HOUR_MS },
      eachRecord: (_, context) => crashes.push(context.crashes),
    }
    for (const life of numbers(8)) {
      const { process } = startWorker(c, run)
      await c.until(() => crashes.length > life)
      await c.sleep(2000)
      process.kill()
    }
    assert.deepEqual(crashes, Array(8).fill(0))
  }))

const REFUSALS: Readonly<Record<string, (c: Cluster, refuses: boolean) => Promise<unknown>>> = {
  STORAGE_FULL: setDisksFull,
  NOT_AUTHORIZED: (c, refuses) =>
    c.access[refuses ? 'revoke' : 'grant']('worker', [topicGrant('produce', 'dead')]),
}

for (const [code, refuse] of Object.entries(REFUSALS))
  test(`a crashing record stays unfinished while its dead letter gets ${code}`, () =>
    withCluster({}, async (c) => {
      await createFilled(c, 'dead', 1)
      await c.access.grant('worker', [
        topicGrant('describe', 'dead'),
        topicGrant('produce', 'dead'),
      ])
      await send(c, 1, String)
      const supervise = async (): Promise<unknown> => {
        const { process, ended } = startWorker(
          c,
          (own) => ({ deadLetterTopic: 'dead', eachRecord: () => own.crash() }),
          { stopAtEnd: true, sessionTimeoutMs: 1000 },
        )
        let outcome: string | undefined
        void ended.then((error) => {
          outcome = (error as { code: string } | undefined)?.code ?? 'ok'
        })
        await c.until(() => outcome ?? !process.alive, HOUR_MS)
        return outcome ?? supervise()
      }
      await refuse(c, true)
      assert.equal(await supervise(), code)
      await refuse(c, false)
      assert.deepEqual([await supervise(), await values(c, 'dead')], ['ok', ['v']])
    }))

test('at the highest concurrency and rate limit, a close after two kills repeats none of its calls', () =>
  withTopic({}, async (c) => {
    await send(c, 12_000, String)
    const start = (called: Finished) =>
      startWorker(
        c,
        {
          ...listening(c, called),
          concurrency: 10_000,
          rateLimit: { calls: 1_000_000, intervalMs: 1000 },
        },
        { stopAtEnd: true },
      )
    for (const killed of [new Finished(), new Finished()]) {
      const { process } = start(killed)
      await c.until(() => killed.count === 10_000)
      await c.sleep(500)
      process.kill()
    }
    const called = new Finished()
    const { consumer } = start(called)
    await c.until(() => called.count > 3000)
    await consumer.close()
    assert.deepEqual(
      [await start(called).ended, called.count, called.wrong],
      [undefined, 12_000, []],
    )
  }))
