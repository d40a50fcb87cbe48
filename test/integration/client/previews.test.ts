// The SDK's previews, and the changes that it refuses.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../src/base/bytes.ts'
import { ROUTES } from '../../../src/listeners/http/routes.ts'
import { filledTopic } from '../../support/groups/filled-topic.ts'
import { unsecured, WITH_HTTP } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { values } from '../groups/support.ts'
import { HttpClient } from '../listeners/http/client.ts'

const DRY_RUN = { dryRun: true } as const

function call(target: object, method: string, ...args: unknown[]): Promise<unknown> {
  return Reflect.apply(Reflect.get(target, method), target, args) as Promise<unknown>
}

test('the SDK and HTTP refuse a time that would delete, repeat or skip everything', () =>
  simulate(unsecured(1, WITH_HTTP), async (c) => {
    await filledTopic(c, 't', 5)
    await c.admin.resetOffsets('g', { offset: 2 }, { topic: 't' })
    const http = new HttpClient(c)
    const nowMs = Math.floor(c.ports.clock.wall())
    const refusal = { code: 'INVALID_ARGUMENT' }
    const inOtherUnits = [Math.floor(nowMs / 1000), nowMs * 1000]
    for (const timestamp of [nowMs + 3_600_000, ...inOtherUnits]) {
      await assert.rejects(c.admin.deleteRecords('t', { timestampMs: timestamp }), refusal)
      assert.equal(
        (await http.send('POST /v1/topics/t/trim', { before: { timestamp } })).status,
        400,
      )
    }
    for (const timestamp of inOtherUnits) {
      await assert.rejects(c.admin.resetOffsets('g', { timestampMs: timestamp }), refusal)
      const reset = await http.send('POST /v1/groups/g/reset', { topic: 't', to: { timestamp } })
      assert.match(JSON.stringify(reset.body), /not a likely time/)
    }
    const { impact } = await c.admin.deleteTopic('t', DRY_RUN)
    assert.deepEqual([impact?.records, impact?.groups[0]?.unread], [5, 3])
  }))

test('a dry run says what a change would remove, and changes nothing', () =>
  simulate(unsecured(1, { undoWindowMs: 86_400_000 }), async (c) => {
    await filledTopic(c, 't', 5)
    await c.admin.resetOffsets('g', { offset: 2 }, { topic: 't' })
    const { policy, topicId } = await c.admin.describeTopic('t')
    const impact = (records: number, precision: string): object => {
      const groups = [{ group: 'g', kind: 'native', state: 'empty', unread: records - 2 }]
      return { records, precision, groups, hasAllGroups: true }
    }
    await c.sleep(5000)
    assert.deepEqual(await c.admin.deleteTopic('t', DRY_RUN), {
      topicId,
      impact: impact(5, 'exact'),
      undoWindowMs: 86_400_000,
    })
    assert.deepEqual(await c.admin.deleteRecords('t', 3, DRY_RUN), {
      topicId,
      partitions: [{ partition: 0, start: 0, offset: 3 }],
      impact: impact(3, 'exact'),
      undoWindowMs: 0,
    })
    const { basis: _basis, ...shorter } = await c.admin.alterTopic(
      't',
      { retentionMs: 1000 },
      DRY_RUN,
    )
    assert.deepEqual(shorter, {
      risks: ['Retention becomes shorter. Records beyond the new limit will be deleted.'],
      policy: { ...policy, retentionMs: 1000 },
      canRemoveRecords: true,
      impact: impact(5, 'estimate'),
      undoWindowMs: 86_400_000,
    })
    const harmless = await c.admin.alterTopic('t', { retentionMs: -1 }, DRY_RUN)
    assert.deepEqual([harmless.canRemoveRecords, harmless.impact?.records], [false, 0])
    assert.deepEqual((await c.admin.describeTopic('t')).policy, policy)
    assert.deepEqual((await c.admin.listRemovals()).removals, [])
    assert.equal((await values(c, 't')).length, 5)
  }))

test('a dry run fails as the change would', () =>
  simulate(unsecured(1), async (c) => {
    await c.admin.createTopic('t', { policy: { protection: true } })
    for (const [code, method, ...args] of [
      ['UNKNOWN_TOPIC', 'deleteTopic', 'typo'],
      ['TOPIC_PROTECTED', 'deleteTopic', 't'],
      ['TOPIC_PROTECTED', 'deleteRecords', 't', 'latest'],
      ['TOPIC_PROTECTED', 'alterTopic', 't', { retentionMs: 1000 }],
      ['INVALID_POLICY', 'alterTopic', 't', { segmentMs: 1 }],
      ['INVALID_POLICY', 'alterTopic', 't', { partitions: 100 }],
      ['INVALID_POLICY', 'alterTopic', 't', { producerIdExpiryMs: 5000 }],
    ] as const)
      for (const options of [DRY_RUN, {}])
        await assert.rejects(call(c.admin, method, ...args, options), { code })
  }))

test('every call that changes something refuses an unknown option', () =>
  simulate(unsecured(1), async (c) => {
    await filledTopic(c, 't', 5)
    const node = '0'.repeat(32)
    const record = { topic: 't', partition: 0, offset: 0 }
    const admin: Record<string, unknown[]> = {
      createTopic: ['u'],
      deleteTopic: ['t'],
      alterTopic: ['t', { retentionMs: 1000 }],
      addPartitions: ['t', 2],
      deleteRecords: ['t', 'latest'],
      compactTopic: ['t'],
      undoRemoval: ['t'],
      purgeRemoval: ['t'],
      splitRange: ['t', 0],
      mergeRanges: ['t', 0, 1],
      forceEnd: ['t', 0, { segment: 1, end: 0 }],
      resetOffsets: ['g', 'latest'],
      deleteGroup: ['g'],
      retryRecord: ['g', record],
      retryAllRecords: ['g'],
      giveUpRecord: ['g', record],
      abortTransaction: ['x'],
      abortHangingTransaction: ['t', 0],
      alterConfig: [{ log_level: 'warn' }],
      finalizeUpgrade: [],
      setBrokerRole: [node, 'draining'],
      drainBroker: [node, []],
      lockRestarts: [{ token: 'a', origin: 'b' }],
      unlockRestarts: ['a'],
      scrub: ['t'],
      backup: [],
      restore: [],
      deleteBackup: ['b'],
      recoverMetadata: [[1]],
      resumeCollection: [],
    }
    const access: Record<string, unknown[]> = {
      createUser: ['u', 'a long enough password'],
      setPassword: ['u', 'a long enough password'],
      deleteUser: ['u'],
      lockUser: ['u'],
      unlockUser: ['u'],
      setQuota: ['u', {}],
      grant: ['u', []],
      revoke: ['u', []],
      createToken: ['u'],
      revokeToken: ['u', 'id'],
    }
    const sent = { topic: 't', value: 'v' }
    for (const [target, calls] of [
      [c.admin, admin],
      [c.client.access(), access],
      [c.client.consumer({ group: 'h', topic: 't' }), { commit: [undefined] }],
      [c.client.producer(), { send: [sent], sendBatch: [[sent]] }],
    ] as const)
      for (const [method, args] of Object.entries(calls))
        await assert.rejects(
          call(target, method, ...args, { validateOnly: true }),
          { code: 'INVALID_ARGUMENT', message: /has no 'validateOnly'/ },
          method,
        )
    assert.equal((await values(c, 't')).length, 5)
  }))

test('an HTTP change that takes no body refuses one', () =>
  simulate(unsecured(1, WITH_HTTP), async (c) => {
    await c.admin.createTopic('t')
    const http = new HttpClient(c, { headers: { 'content-length': '15' } })
    assert.equal((await http.send('DELETE /v1/topics/t', DRY_RUN)).outcome, 'INVALID_ARGUMENT')
    assert.deepEqual(await c.admin.listTopics(), ['t'])
  }))

test('an HTTP change that takes no body refuses a chunked one, unless it is empty', () =>
  simulate(unsecured(1, WITH_HTTP), async (c) => {
    const deleteWith = async (body: string): Promise<string> => {
      const http = new HttpClient(c, {
        headers: { 'transfer-encoding': 'chunked' },
        readBody: async (maxBytes) => (body.length > maxBytes ? undefined : utf8(body)),
      })
      return (await http.send('DELETE /v1/topics/t')).outcome
    }
    for (const empty of ['', '{}']) {
      await c.admin.createTopic('t')
      assert.equal(await deleteWith(JSON.stringify(DRY_RUN)), 'INVALID_ARGUMENT')
      assert.deepEqual(await c.admin.listTopics(), ['t'])
      assert.equal(await deleteWith(empty), 'ok')
    }
  }))

test('every HTTP change refuses an unknown query parameter', () =>
  simulate(unsecured(1, WITH_HTTP), async (c) => {
    await c.admin.createTopic('t')
    for (const { method, path } of ROUTES.filter((route) => route.method !== 'GET')) {
      const line = `${method} ${path.replace(/:\w+/g, 't')}?dryRun=true`
      const { outcome, body } = await new HttpClient(c).send(line, {})
      assert.equal(outcome, 'INVALID_ARGUMENT', line)
      assert.match(body.error?.message ?? '', /dryRun/, line)
    }
    assert.deepEqual(await c.admin.listTopics(), ['t'])
  }))

test('partitions are added to a compacted topic only with moveKeys', () =>
  simulate(unsecured(1, WITH_HTTP), async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 2, cleanupPolicy: 'compact' } })
    const post = async (body: object): Promise<string> =>
      (await new HttpClient(c).send('POST /v1/topics/t/partitions', body)).outcome
    await assert.rejects(c.admin.addPartitions('t', 3), {
      code: 'INVALID_POLICY',
      hint: /moveKeys/,
    })
    assert.equal(await post({ total: 3 }), 'INVALID_POLICY')
    await c.admin.addPartitions('t', 2)
    await c.admin.addPartitions('t', 3, { moveKeys: true })
    assert.equal(await post({ total: 4, moveKeys: true }), 'ok')
  }))

test('a window that was meant in hours or seconds is refused, unless it has a unit', () =>
  simulate(unsecured(1, WITH_HTTP), async (c) => {
    await c.admin.createTopic('t')
    const patch = async (value: unknown): Promise<string> => {
      const body = { policy: { deduplication_window_ms: value } }
      return (await new HttpClient(c).send('PATCH /v1/topics/t', body)).outcome
    }
    for (const [deduplicationWindowMs, meaning] of [
      [24, /24h/],
      [3600, /1h/],
      [86_400, /1d/],
    ] as const) {
      await assert.rejects(c.admin.alterTopic('t', { deduplicationWindowMs }), meaning)
      await assert.rejects(c.admin.createTopic('u', { policy: { deduplicationWindowMs } }), meaning)
      await assert.rejects(c.admin.alterConfig({ undo_window_ms: deduplicationWindowMs }), meaning)
      assert.equal(await patch(deduplicationWindowMs), 'INVALID_POLICY')
    }
    for (const value of [0, 5000, 600_000, '24h', '24ms']) {
      assert.equal(await patch(value), 'ok')
      await c.admin.alterTopic('t', { deduplicationWindowMs: value })
      await c.admin.alterConfig({ undo_window_ms: value })
    }
    assert.equal((await c.admin.alterTopic('t', { tier: 'low' })).policy.deduplicationWindowMs, 24)
  }))
