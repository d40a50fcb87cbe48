// CLI output before and after force-ending a segment.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import { nodeId } from '../../../src/model/ids.ts'
import { Rig } from '../../support/cli/rig.ts'
import { brokerInfo } from '../../support/cli/samples.ts'
import { assertShown } from '../../system/docs/shown-output.ts'

const [ONE, TWO, THREE] = ['11', '22', '33'].map((byte) => nodeId(byte.repeat(16)))

async function stuck(): Promise<Rig> {
  const rig = await Rig.withTopic()
  const topic = rig.client.topics.get('t')
  assert.ok(topic && ONE && TWO && THREE)
  const replicas = [ONE, TWO, THREE]
  const open = {
    segment: 4,
    state: 'open',
    replicas,
    firstOffsets: [30, 50],
    openedAtMs: 0,
  } as const
  const range = { range: 2, state: 'active', firstPartition: 6, endPartition: 8 } as const
  const ranges = [{ ...range, segments: [open], parents: [], children: [] }]
  rig.client.topics.set('t', { ...topic, ranges })
  rig.client.brokers = replicas.map((id, i) =>
    brokerInfo(i + 1, {
      nodeId: id,
      displayName: `b${i + 1}`,
      clientPort: 2921,
      state: id === THREE ? 'dead' : 'alive',
    }),
  )
  rig.client.forceable = {
    segment: 4,
    highWatermark: 12,
    answers: [
      { node: ONE, end: 9, unsure: 'its log is damaged' },
      { node: TWO, end: 14, unsure: 'its log is damaged' },
    ],
    silent: [THREE],
  }
  return rig
}

test('force-end shows the expected loss, and changes nothing without confirmation', async () => {
  const rig = await stuck()
  const { code, out, err } = await rig.run(['force-end', 't', '2', '--end', '10'])
  assert.equal(code, 2)
  assert.deepEqual(rig.client.forced, [])
  assert.match(out, /segment 4 of topic t, range 2: partitions 6 to 7/)
  assert.match(out, /broker 1 \(b1\) .* 9 .* no: its log is damaged/)
  assert.match(out, /broker 3 \(b3\) .* \? .* does not answer/)
  assert.match(
    err,
    /lost: 2 entries, 10 to 11: committed, visible to consumers and possibly acknowledged/,
  )
  assert.match(err, /lost: 2 entries, 12 to 13, which broker 2 \(b2\) has/)
  assert.match(
    err,
    /lost: whatever else broker 1 \(b1\), broker 2 \(b2\), broker 3 \(b3\) had from entry 12 on/,
  )
  assert.match(
    err,
    /^warning: first start broker 3 \(b3\): if a complete replica returns, .* without data loss\n/,
  )
  assert.match(
    err,
    /kept: 10 entries \(0 to 9\): records from offset 30 of partition 6, 50 of partition 7 on, and all earlier segments/,
  )
  assert.match(err, /add --yes/)
})

test('force-end prints what the disaster guide shows', async () => {
  const { out, err } = await (await stuck()).run(['force-end', 't', '2', '--end', '10', '--yes'])
  const screen = out.replace('topic t', 'topic orders').replace(/^(?=segment 4 has ended)/m, err)
  assertShown(
    'docs/operate/disaster.md',
    'Forcing a segment to end',
    Buffer.from(screen, 'latin1').toString(),
  )
})

test('force-end rejects an end that no replica has reached before it shows losses', async () => {
  const rig = await stuck()
  const { code, out, err } = await rig.run(['force-end', 't', '2', '--end', '15', '--yes'])
  assert.deepEqual([code, out, rig.client.forced], [2, '', []])
  assert.match(err, /^USAGE: --end 15: no reachable broker .* at most 14 can be kept\n/)
})

test('force-end by default keeps all records of one broker, and shows the first lost offsets', async () => {
  const rig = await stuck()
  const { code, out, err } = await rig.run(['force-end', 't', '2', '--yes'])
  assert.equal(code, 0)
  assert.deepEqual(rig.client.forced, ['t/2/4 at 14'])
  assert.doesNotMatch(err, /committed, visible to consumers/)
  assert.match(out, /segment 4 has ended after 14 entries/)
  assert.match(out, /6 .* 44/)
  assert.match(out, /7 .* 64/)
})

test('force-end reports the real end if the segment was sealed elsewhere', async () => {
  for (const [end, committedLosses] of [
    [16, 0],
    [9, 1],
  ] as const) {
    const rig = await stuck()
    rig.client.otherEnd = end
    const { out, err } = await rig.run(['--json', 'force-end', 't', '2', '--end', '10', '--yes'])
    assert.match(err, new RegExp(`sealed at entry ${end} instead of 10`))
    const told = JSON.parse(out)
    assert.equal(told.end_entry, end)
    assert.equal(told.lost.filter((loss: string) => /committed/.test(loss)).length, committedLosses)
  }
})

test('force-end changes nothing if a replica with more entries returns after the loss was shown', async (t) => {
  const rig = await stuck()
  const admin = rig.client.admin()
  const shown = rig.client.forceable ?? assert.fail()
  const returned = { node: THREE ?? assert.fail(), end: 20, unsure: 'its log is damaged' }
  rig.client.forceable = { ...shown, answers: [...shown.answers, returned], silent: [] }
  const describeForcedEnd = t.mock.fn(
    () => admin.describeForcedEnd('t', 2),
    () => Promise.resolve(shown),
    { times: 1 },
  )
  t.mock.method(rig.client, 'admin', () => ({ ...admin, describeForcedEnd }))
  const { code, err } = await rig.run(['force-end', 't', '2', '--yes'])
  assert.deepEqual([code, rig.client.forced], [1, []])
  assert.match(err, /the replicas of segment 4 .* have changed/)
})

test('force-end --json reports the end entry, the losses, silent brokers and next offsets', async () => {
  const rig = await stuck()
  const { code, out } = await rig.run(['--json', 'force-end', 't', '2', '--end', '0', '--yes'])
  assert.equal(code, 0)
  const told = JSON.parse(out)
  assert.equal(told.end_entry, 0)
  assert.match(told.lost[0], /^12 entries, 0 to 11: committed, visible to consumers/)
  assert.deepEqual(told.silent, [THREE])
  assert.deepEqual(told.next_offsets, [
    { partition: 6, offset: 30, continues_at: 1_000_000_030 },
    { partition: 7, offset: 50, continues_at: 1_000_000_050 },
  ])
})

test('force-end reports when no forced end is needed or no source replica is available', async (t) => {
  const rig = await stuck()
  // The command's waits pass quickly.
  let nowMs = 0
  t.mock.method(performance, 'now', () => (nowMs += 10_000))
  const { forceable } = rig.client
  rig.client.forceable = undefined
  const needless = await rig.run(['force-end', 't', '2', '--yes'])
  assert.equal(needless.code, 1)
  assert.match(needless.err, /END_NOT_FORCED/)
  assert.ok(forceable !== undefined && ONE && TWO && THREE)
  rig.client.forceable = { ...forceable, answers: [], silent: [ONE, TWO, THREE] }
  const nobody = await rig.run(['force-end', 't', '2', '--yes'])
  assert.equal(nobody.code, 1)
  assert.match(nobody.err, /start one of its replicas: broker 1 \(b1\), broker 2/)
  assert.deepEqual(rig.client.forced, [])
})

function notStuck(): Promise<never> {
  return Promise.reject(new EastGuardError('END_NOT_FORCED', 'not known to be stuck'))
}

test('force-end waits for a new coordinator if the range does not answer', async (t) => {
  const rig = await stuck()
  rig.client.recordsAway = true
  const admin = rig.client.admin()
  const describeForcedEnd = t.mock.fn(() => admin.describeForcedEnd('t', 2), notStuck, { times: 2 })
  t.mock.method(rig.client, 'admin', () => ({ ...admin, describeForcedEnd }))
  const { code, err } = await rig.run(['force-end', 't', '2', '--yes'])
  assert.deepEqual([code, rig.client.forced], [0, ['t/2/4 at 14']])
  assert.match(err, /^waiting for the shard leader/)
})

test('after a change of coordinator, force-end goes on only if the loss is the same', async (t) => {
  for (const [highWatermark, forced] of [
    [12, ['t/2/4 at 10']],
    [13, []],
  ] as const) {
    const rig = await stuck()
    const admin = rig.client.admin()
    const change = (): Promise<never> => {
      rig.client.forceable = { ...(rig.client.forceable ?? assert.fail()), highWatermark }
      return notStuck()
    }
    const forceEnd = t.mock.fn(admin.forceEnd.bind(admin), change, { times: 1 })
    t.mock.method(rig.client, 'admin', () => ({ ...admin, forceEnd }))
    await rig.run(['force-end', 't', '2', '--yes', '--end', '10'])
    assert.deepEqual(rig.client.forced, forced)
  }
})

test('force-end reports the loss if it took effect and only its repeat was refused', async (t) => {
  const rig = await stuck()
  const admin = rig.client.admin()
  const forceEnd: typeof admin.forceEnd = async (...request) => {
    await admin.forceEnd(...request)
    rig.client.forceable = undefined
    return await notStuck()
  }
  t.mock.method(rig.client, 'admin', () => ({ ...admin, forceEnd }))
  const { code, out } = await rig.run(['force-end', 't', '2', '--yes', '--end', '10'])
  assert.deepEqual([code, rig.client.forced], [0, ['t/2/4 at 10']])
  assert.match(out, /segment 4 has ended after 10 entries\n.*lost from offset/s)
})

test('force-end waits for a running replica that is still loading its copy', async (t) => {
  const rig = await stuck()
  rig.client.brokers = rig.client.brokers.map((broker) => ({ ...broker, state: 'alive' }))
  const admin = rig.client.admin()
  const early = rig.client.forceable ?? assert.fail()
  const late = { node: THREE ?? assert.fail(), end: 20, unsure: 'its log is damaged' }
  rig.client.forceable = { ...early, answers: [...early.answers, late], silent: [] }
  const describeForcedEnd = t.mock.fn(
    () => admin.describeForcedEnd('t', 2),
    () => Promise.resolve(early),
    { times: 2 },
  )
  t.mock.method(rig.client, 'admin', () => ({ ...admin, describeForcedEnd }))
  const { code, err } = await rig.run(['force-end', 't', '2', '--yes'])
  assert.deepEqual([code, rig.client.forced], [0, ['t/2/4 at 20']])
  assert.match(err, /^waiting for broker 3 \(b3\)/)
})

test('force-end refuses a cluster whose shard leaders may use the lost offsets again', async () => {
  const rig = await stuck()
  rig.client.featureLevel = 5
  const { code, err } = await rig.run(['force-end', 't', '2', '--yes'])
  assert.deepEqual([code, rig.client.forced], [1, []])
  assert.match(err, /needs feature level 6/)
})
