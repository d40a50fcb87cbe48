// Values that are easily misread, and changes that drop what a user does not think of.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RetryAfter } from '../../../src/index.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { assertEnded, runCli } from '../../support/cli/simulated.ts'
import { filledTopic } from '../../support/groups/filled-topic.ts'
import { unsecured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { HOUR_MS, startWorker, withPartitions } from '../workers/support.ts'

const MIB = 2 ** 20

async function limitOf(c: Cluster, topic: string): Promise<unknown[]> {
  const { policy } = await c.admin.describeTopic(topic)
  return [policy.retentionBytes, policy.retentionScope, policy.ranges]
}

test('a retention without a unit is explained, and needs consent although it removes nothing yet', () =>
  simulate(unsecured(1), async (c) => {
    await filledTopic(c, 't', 5)
    const line = 'alter-topic t --config retention_ms=3600'
    const explained =
      /means 3600 milliseconds, or 3\.6 s.*3600s\nt will remove every record once it is 3600 ms old/
    assertEnded(await runCli(c, line), 2, explained)
    assertEnded(await runCli(c, `${line} --json`), 2, /add --yes.*7 d -> 3600 ms/)
    assertEnded(await runCli(c, line, { confirm: async () => false }), 1, explained)
    assert.equal((await c.admin.describeTopic('t')).policy.retentionMs, 168 * HOUR_MS)
    assertEnded(await runCli(c, `${line} --yes`), 0, explained)
    assertEnded(await runCli(c, 'create-topic u --config retention.ms=604800'), 1, /Write 7d/)
    assertEnded(await runCli(c, 'create-topic u --config retention_ms=3600ms'), 0, /u/)
  }))

test('a terminal is asked before new records are protected less, and a script is told', () =>
  simulate(unsecured(1), async (c) => {
    await c.admin.createTopic('t', { policy: { deduplicationWindowMs: '1d' } })
    const windowMs = async () => (await c.admin.describeTopic('t')).policy.deduplicationWindowMs
    const line = 'alter-topic t --config deduplication_window_ms=1h'
    assertEnded(await runCli(c, line, { confirm: async () => false }), 1, /forgotten sooner/)
    assert.equal(await windowMs(), 24 * HOUR_MS)
    assertEnded(await runCli(c, line), 0, /forgotten sooner/)
    assert.equal(await windowMs(), HOUR_MS)
  }))

test('the SDK refuses a retention that was meant in seconds, unless it has a unit', () =>
  simulate(unsecured(1), async (c) => {
    await filledTopic(c, 't', 5)
    const refusal = { code: 'INVALID_POLICY', message: /3600 milliseconds.*Write 1h/ }
    const policy = { retentionMs: 3600 }
    await assert.rejects(c.admin.alterTopic('t', policy), refusal)
    await assert.rejects(c.admin.alterTopic('t', policy, { dryRun: true }), refusal)
    await assert.rejects(c.admin.createTopic('u', { policy }), refusal)
    await assert.rejects(c.admin.alterTopic('t', { retentionMs: 604_800 }), /Write 7d/)
    assert.equal((await c.admin.describeTopic('t')).policy.retentionMs, 168 * HOUR_MS)
    const stored = async (retentionMs: number | string): Promise<number> =>
      (await c.admin.alterTopic('t', { retentionMs })).policy.retentionMs
    assert.equal(await stored('3600ms'), 3600)
    assert.equal(await stored(5000), 5000)
    assert.equal(await stored(HOUR_MS), HOUR_MS)
  }))

test("Kafka's retention.bytes is a limit per partition, or is refused", () =>
  simulate(unsecured(1), async (c) => {
    const limit = '--config retention.bytes=2MiB'
    assertEnded(await runCli(c, `create-topic own -p 8 ${limit}`), 0, /created/)
    assert.deepEqual(await limitOf(c, 'own'), [16 * MIB, 'range', 8])
    assertEnded(await runCli(c, `alter-topic own ${limit}`), 0, /unchanged/)
    await runCli(c, 'alter-topic own --config retention.bytes=3MiB')
    assert.deepEqual(await limitOf(c, 'own'), [24 * MIB, 'range', 8])
    assertEnded(await runCli(c, 'alter-topic own -p 300'), 1, /at most 256 partitions/)

    await runCli(c, 'create-topic shared -p 8 --config retention_bytes=64MiB')
    for (const line of [
      'create-topic t',
      'create-topic t -p 300',
      'create-topic t -p 8 --ranges 2',
      'alter-topic shared --yes',
    ])
      assertEnded(await runCli(c, `${line} ${limit}`), 2, /for each partition.*set retention_bytes/)
    for (const value of ['8MiB', '64MiB'])
      assertEnded(
        await runCli(c, `alter-topic shared --config retention.bytes=${value}`),
        0,
        /unchanged/,
      )
    await runCli(c, 'alter-topic shared --config retention.bytes=-1')
    assert.deepEqual(await limitOf(c, 'shared'), [-1, undefined, 1])
  }))

test('partitions are added to a compacted topic only with --move-keys', () =>
  simulate(unsecured(1), async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 2 } })
    const line = 'alter-topic t -p 4 --config cleanup_policy=compact --yes'
    assertEnded(await runCli(c, line), 1, /--move-keys/)
    assert.equal((await c.admin.describeTopic('t')).policy.cleanupPolicy, undefined)
    assertEnded(await runCli(c, `${line} --move-keys`), 0, /partitions: 2 -> 4/)
  }))

test('a window that was meant in hours is refused, unless it has a unit', () =>
  simulate(unsecured(1), async (c) => {
    for (const line of [
      'alter-config undo_window_ms=24',
      'create-topic t --config deduplication_window_ms=24',
    ]) {
      assertEnded(await runCli(c, line), 1, /24 milliseconds. Write 24h/)
      assert.equal((await runCli(c, `${line}ms`)).code, 0)
    }
  }))

test('reset-offsets names the unfinished records that it would drop', () =>
  withPartitions(1, async (c) => {
    const send = (keys: string): Promise<unknown> =>
      c.client.producer().sendBatch(keys.split('').map((key) => ({ topic: 't', key, value: key })))
    await send('abcbdde')
    const done: number[] = []
    const { consumer } = startWorker(c, {
      nonBlockingRetries: true,
      eachRecord({ key, offset }) {
        if (String(key) === 'b') throw new RetryAfter(5 * HOUR_MS)
        done.push(offset)
      },
    })
    await c.until(() => done.length === 5)
    await consumer.close()
    await send('fg')

    const named =
      /skip 3 unread records\n.*never run.*\n {2}t, partition 0, offset 1: waiting.*\n.*offsets 2 to 3: unfinished, if they have the key of offset 1\n.*offset 7: unfinished\n/
    assertEnded(await runCli(c, 'reset-offsets g 8 --dry-run'), 0, named)
    assertEnded(await runCli(c, 'reset-offsets g 8'), 2, named)
    const questions: string[] = []
    const confirm = async (question: string): Promise<boolean> => questions.push(question) < 0
    assertEnded(await runCli(c, 'reset-offsets g 8', { confirm }), 1, named)
    assert.match(questions.join(), /drop 3 unfinished records \(among them offset 1 of t/)
    assertEnded(
      await runCli(c, 'reset-offsets g 3 --dry-run --json'),
      0,
      /"dropped":{"records":2,"waiting_records":\[{"offset":1,/,
    )
    const [back] = await c.admin.resetOffsets('g', 'earliest', { dryRun: true })
    assert.deepEqual([back?.previous, back?.offset, back?.dropped], [1, 0, undefined])
  }))
