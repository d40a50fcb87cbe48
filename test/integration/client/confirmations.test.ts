// Every interface previews a change alike, and a confirmation applies only what was previewed.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RetryAfter } from '../../../src/index.ts'
import type { ApiAltered, ApiReset, ApiTrimmed } from '../../../src/model/http-api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { assertEnded, runCli } from '../../support/cli/simulated.ts'
import { filledTopic } from '../../support/groups/filled-topic.ts'
import { simulate } from '../../support/simulate.ts'
import { HTTP_CLUSTER, HttpClient, withHttp } from '../listeners/http/client.ts'
import { HOUR_MS, send, startWorker, type Worker } from '../workers/support.ts'

const DRY_RUN = { dryRun: true } as const
const OUTDATED = { code: 'PREVIEW_OUTDATED' }
const RESET = 'POST /v1/groups/g/reset'
const TRIM = 'POST /v1/topics/t/trim'

async function workerFailingAt(c: Cluster, waiting: number, seen: number[] = []): Promise<Worker> {
  const worker = startWorker(c, {
    nonBlockingRetries: true,
    eachRecord: ({ offset }) => {
      seen.push(offset)
      if (offset === waiting) throw new RetryAfter(HOUR_MS)
    },
  })
  await c.sleep(8000)
  return worker
}

test('a reset that moves no offset is previewed while the worker runs, and repeats its finished records', () =>
  withHttp(async (http, c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1 } })
    await send(c, 200, String)
    const { consumer } = await workerFailingAt(c, 0)
    const effect = { offset: 0, skipped: 0, repeated: 199, restarted: 1 }
    const { topicId } = await c.admin.describeTopic('t')
    const place = { topic: 't', partition: 0 }
    assert.deepEqual(await c.admin.resetOffsets('g', 'earliest', DRY_RUN), [
      { ...place, topicId, previous: 0, ...effect },
    ])
    const previewed = await http.ok<ApiReset>(RESET, { topic: 't', to: 'earliest', ...DRY_RUN })
    assert.deepEqual(previewed.partitions, [{ ...place, committed: 0, ...effect }])
    assertEnded(
      await runCli(c, 'reset-offsets g earliest --dry-run'),
      0,
      /go back by 199 records\ng would try 1 waiting record again at once\ng has 1 member/,
    )
    const [middle] = await c.admin.resetOffsets('g', { offset: 150 }, DRY_RUN)
    assert.deepEqual([middle?.skipped, middle?.repeated, middle?.restarted], [1, 50, 0])
    const confirm = { topic: 't', to: { previewed } }
    assert.equal((await http.send(RESET, confirm)).outcome, 'GROUP_ACTIVE')
    await consumer.close()
    await http.ok(RESET, confirm)
    const seen: number[] = []
    await workerFailingAt(c, -1, seen)
    assert.equal(new Set(seen).size, 200)
  }))

test('a confirmed reset fails if it would drop a record that its preview did not show', () =>
  simulate(HTTP_CLUSTER, async (c) => {
    const http = new HttpClient(c, {}, 1)
    await filledTopic(c, 't', 10)
    const check = async (meanwhile: () => Promise<unknown>, reason: RegExp): Promise<void> => {
      await c.admin.resetOffsets('g', { offset: 4 }, { topic: 't' })
      const previewed = await c.admin.resetOffsets('g', 'latest', DRY_RUN)
      const shown = await http.ok<ApiReset>(RESET, { topic: 't', to: 'latest', ...DRY_RUN })
      const confirm = () => meanwhile().then(() => true)
      assertEnded(await runCli(c, 'reset-offsets g latest', { confirm }), 1, reason)
      await assert.rejects(c.admin.resetOffsets('g', { previewed }), {
        ...OUTDATED,
        message: reason,
      })
      assert.equal((await http.send(RESET, { topic: 't', to: { previewed: shown } })).status, 409)
      const { partitions } = await c.admin.describeGroup('g')
      assert.ok(partitions.every(({ committed }) => committed !== 10))
    }
    await check(() => c.admin.resetOffsets('g', 'earliest'), /gone back/)
    await check(async () => (await workerFailingAt(c, 6)).consumer.close(), /offset 6 .* never run/)
    await check(async () => {
      await c.admin.deleteTopic('t')
      await filledTopic(c, 't', 10)
    }, /created again/)
  }))

test('a confirmed reset survives retention, new records, a split and a fail-over', () =>
  simulate(HTTP_CLUSTER, async (c) => {
    await filledTopic(c, 't', 10, { partitions: 2, ranges: 1 })
    const previewed = await c.admin.resetOffsets('g', { offset: 3 }, { topic: 't', ...DRY_RUN })
    await send(c, 5, String)
    await c.admin.deleteRecords('t', 5, { partitions: [1] })
    await c.admin.splitRange('t', 0)
    c.kill(2)
    const resets = await c.admin.resetOffsets('g', { previewed })
    assert.deepEqual(
      resets.map(({ offset, skipped }) => [offset, skipped]),
      [
        [3, 3],
        [5, 0],
      ],
    )
  }))

test('a preview says when an open transaction moves the target, and counts no trailing marker', () =>
  withHttp(async (http, c) => {
    await filledTopic(c, 't', 3)
    await c.admin.resetOffsets('g', 'earliest', { topic: 't' })
    await c.client.producer({ transactionalId: 'a' }).transaction(async (tx) => {
      await tx.send({ topic: 't', value: 'open' })
      await send(c, 1, String)
      const [reset] = await c.admin.resetOffsets('g', 'latest', DRY_RUN)
      assert.deepEqual([reset?.offset, reset?.skipped, reset?.heldBack], [3, 3, 2])
      const { partitions } = await http.ok<ApiReset>(RESET, {
        topic: 't',
        to: 'latest',
        ...DRY_RUN,
      })
      assert.equal(partitions[0]?.heldBack, 2)
      const ran = await runCli(c, 'reset-offsets g latest --dry-run')
      assertEnded(ran, 0, /an open transaction keeps the group 2 records before/)
    })
    await c.sleep(1000)
    const [reset] = await c.admin.resetOffsets('g', 'latest', DRY_RUN)
    assert.deepEqual([reset?.offset, reset?.skipped, reset?.heldBack], [6, 5, undefined])
  }))

test('a confirmed trim keeps the records that were written after its preview', () =>
  withHttp(async (http, c) => {
    await filledTopic(c, 't', 5)
    await c.admin.resetOffsets('g', { offset: 2 }, { topic: 't' })
    const start = async () => (await c.admin.listOffsets('t', 'earliest'))[0]?.offset
    const previewed = await c.admin.deleteRecords('t', 'latest', DRY_RUN)
    assert.deepEqual(await http.ok<ApiTrimmed>(TRIM, { before: 'latest', ...DRY_RUN }), previewed)
    await assert.rejects(c.admin.deleteRecords('t', 6, DRY_RUN), { code: 'OFFSET_OUT_OF_RANGE' })
    await send(c, 2, String)
    await c.admin.deleteRecords('t', { previewed })
    await http.ok(TRIM, { before: { previewed } })
    assert.equal(await start(), 5)
    const confirm = () => send(c, 4, String).then(() => true)
    assertEnded(await runCli(c, 'delete-records t latest', { confirm }), 0, /delete 2 records/)
    assert.equal(await start(), 7)
    await c.admin.deleteTopic('t')
    await filledTopic(c, 't', 5)
    await assert.rejects(c.admin.deleteRecords('t', { previewed }), OUTDATED)
    assert.equal((await http.send(TRIM, { before: { previewed } })).outcome, OUTDATED.code)
  }))

test('a confirmed deletion spares a topic that was created again, and an edited preview is checked', () =>
  withHttp(async (http, c) => {
    await filledTopic(c, 't', 1)
    const confirm = async (): Promise<boolean> => {
      await c.admin.deleteTopic('t')
      await filledTopic(c, 't', 5)
      return true
    }
    assertEnded(await runCli(c, 'delete-topic t', { confirm }), 1, /PREVIEW_OUTDATED/)
    const { topicId } = await c.admin.describeTopic('t')
    await c.client.producer({ transactionalId: 'a' }).transaction(async (tx) => {
      await tx.send({ topic: 't', value: 'open' })
      const previewed = { topicId, partitions: [{ partition: 0, start: 0, offset: 6 }] }
      assert.equal(
        (await http.send(TRIM, { before: { previewed } })).outcome,
        'OFFSET_OUT_OF_RANGE',
      )
    })
    await assert.rejects(c.admin.resetOffsets('g', { previewed: [] }), { code: 'INVALID_ARGUMENT' })
  }))

test('a confirmed change of policy fails if the policy has changed since its preview', () =>
  withHttp(async (http, c) => {
    await filledTopic(c, 't', 5)
    await c.admin.resetOffsets('g', { offset: 2 }, { topic: 't' })
    await c.sleep(5000)
    const dryRun = (policy: object) =>
      http.ok<ApiAltered>('PATCH /v1/topics/t', { policy, ...DRY_RUN })
    for (const changes of [
      { retentionMs: '1s' },
      { retentionBytes: 2 ** 20 },
      { acksDefault: '1' },
    ] as const) {
      const { policy: _policy, ...preview } = await c.admin.alterTopic('t', changes, DRY_RUN)
      assert.deepEqual((await dryRun(changes)).preview, preview)
      assert.equal(preview.risks.length, 1)
    }
    const policy = { retentionMs: '30d' }
    const previewed = await c.admin.alterTopic('t', policy, DRY_RUN)
    assert.equal(previewed.canRemoveRecords, false)
    await assert.rejects(c.admin.alterTopic('t', { retentionMs: '1d' }, { previewed }), OUTDATED)
    await c.admin.alterTopic('t', { retentionMs: -1 })
    await assert.rejects(c.admin.alterTopic('t', policy, { previewed }), OUTDATED)
    assert.equal((await http.send('PATCH /v1/topics/t', { policy, previewed })).status, 409)
    const again = await c.admin.alterTopic('t', policy, DRY_RUN)
    await c.admin.alterTopic('t', policy, { previewed: again })
    await http.ok('PATCH /v1/topics/t', { policy, previewed: again })
    const confirm = () => c.admin.alterTopic('t', { retentionMs: -1 }).then(() => true)
    const ran = await runCli(c, 'alter-topic t --config retention_ms=7d', { confirm })
    assertEnded(ran, 1, /PREVIEW_OUTDATED/)
    assert.equal((await c.admin.describeTopic('t')).policy.retentionMs, -1)
  }))
