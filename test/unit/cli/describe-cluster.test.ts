// How describe-cluster reports ranges and brokers, and when it calls a cluster settled.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import { SegmentCopies } from '../../../src/cli/commands/segment-copies.ts'
import { unsettled } from '../../../src/cli/commands/settled.ts'
import type { ClusterInfo } from '../../../src/client/api.ts'
import { Rig } from '../../support/cli/rig.ts'
import { brokerInfo } from '../../support/cli/samples.ts'

test('describe-cluster --wait waits for brokers that do not accept clients yet', async (t) => {
  const rig = new Rig()
  const admin = rig.client.admin()
  const describeCluster = t.mock.fn(
    () => admin.describeCluster(),
    () => Promise.reject(new EastGuardError('CONNECTION_FAILED', 'refused')),
    { times: 1 },
  )
  t.mock.method(rig.client, 'admin', () => ({ ...admin, describeCluster }))
  const { code, err } = await rig.run(['describe-cluster', '--wait', '1'])
  assert.deepEqual([code, err], [0, 'waiting for a broker to become ready: refused\n'])
})

test('describe-cluster --wait says what would end its wait for a dead broker', async (t) => {
  const rig = new Rig()
  const admin = rig.client.admin()
  const brokers = [brokerInfo(1), brokerInfo(2, { state: 'dead' })]
  const info = { ...(await admin.describeCluster()), brokers }
  t.mock.method(rig.client, 'admin', () => ({ ...admin, describeCluster: async () => info }))
  const { code, err } = await rig.run(['describe-cluster', '--wait', '1'])
  assert.equal(code, 1)
  assert.match(err, /^waiting for broker 2 to return or be decommissioned: broker 2 is dead/)
  assert.match(err, /^TIMEOUT: .*\n.*start any broker that is down/m)
})

test('describe-cluster prints the segment and reason of each listed issue, and counts the rest', async () => {
  const rig = new Rig()
  const issues = [
    { topic: 'a', range: 1, segment: 7, kind: 'unavailable', why: 'unavailable: no replica' },
    { topic: 'b', range: 0, segment: 2, kind: 'under-replicated', why: '2 of 3' },
  ] as const
  rig.client.health = { unavailable: 1, underReplicated: 3, issues }
  const { out, err } = await rig.run(['describe-cluster'])
  assert.deepEqual(err.trimEnd().split('\n'), [
    'warning: a, range 1 is unavailable: segment 7: no replica',
    'warning: b, range 0 has too few replicas: segment 2: 2 of 3',
    'and 2 ranges more',
  ])
  assert.match(out, /not settled: 1 range is unavailable; 3 ranges have too few replicas/)
  const json = JSON.parse((await rig.run(['describe-cluster', '--json'])).out) as Record<
    string,
    unknown
  >
  assert.deepEqual([json['unavailable'], json['under_replicated'], json['issues']], [1, 3, issues])
})

test('a cluster is not settled while a draining broker holds segments but no shards', async (t) => {
  const rig = new Rig()
  const admin = rig.client.admin()
  const info = await admin.describeCluster()
  const draining = {
    nodeId: 'd',
    state: 'alive',
    nodeNumber: 4,
    role: 'draining',
    shards: 0,
    leads: 0,
  }
  const alerts = [{ name: 'DrainStalled', subject: '4', message: 'segments left' }]
  t.mock.method(rig.client, 'admin', () => ({
    ...admin,
    describeCluster: async () => ({ ...info, brokers: [...info.brokers, draining] }),
    listAlerts: async () => alerts,
  }))
  assert.match((await rig.run(['describe-cluster'])).out, /^not settled: segments left$/m)
  alerts.pop()
  assert.match((await rig.run(['describe-cluster'])).out, /^settled$/m)
})

test('describe-cluster prints one warning for the ranges that share a cause', async () => {
  const rig = new Rig()
  const issues = ['a', 'a', 'b'].map(
    (topic, range) =>
      ({ topic, range, segment: range, kind: 'under-replicated', why: '2 of 3' }) as const,
  )
  rig.client.health = { unavailable: 0, underReplicated: 3, issues }
  assert.equal(
    (await rig.run(['describe-cluster'])).err,
    'warning: 3 ranges have too few replicas: 2 of 3: a (ranges 0, 1), b (range 2)\n',
  )
})

test('describe-cluster --wait fails while a broker is copying segments', async (t) => {
  t.mock.method(SegmentCopies.prototype, 'check', async () => ['broker 3 is copying'])
  const { code, out } = await new Rig().run(['describe-cluster', '--wait', '1'])
  assert.equal(code, 1)
  assert.match(out, /^not settled: broker 3 is copying$/m)
})

test('describe-cluster shows zones if a broker has one', async (t) => {
  const rig = new Rig()
  assert.doesNotMatch((await rig.run(['describe-cluster'])).out, / zone /)
  const admin = rig.client.admin()
  const info = {
    ...(await admin.describeCluster()),
    brokers: [brokerInfo(1, { rackLabel: 'eu-a' })],
  }
  t.mock.method(rig.client, 'admin', () => ({ ...admin, describeCluster: async () => info }))
  assert.match((await rig.run(['describe-cluster'])).out, / zone .* eu-a /s)
})

type Broker = ClusterInfo['brokers'][number]

function broker(
  nodeNumber: number,
  shards: number,
  leads: number,
  how: Partial<Broker> = {},
): Broker {
  return brokerInfo(nodeNumber, { ...how, shards, leads })
}

const WELL = { underReplicated: 0, unavailable: 0, issues: [] } as const

function reasons(brokers: readonly Broker[], shardsLed: number = 256): readonly string[] {
  const counts = { topics: 0, ranges: 0, segments: 0, shards: 256, shardsLed, ...WELL }
  return unsettled({ clusterId: '', nodeId: '', brokerVersion: '', brokers, ...counts })
}

test('balanced clusters of one, three and five brokers are reported as settled', () => {
  assert.deepEqual(reasons([broker(1, 256, 256)]), [])
  assert.deepEqual(reasons([broker(1, 256, 86), broker(2, 256, 85), broker(3, 256, 85)]), [])
  const five = [157, 149, 148, 157, 157].map((held, i) => broker(i + 1, held, i === 0 ? 52 : 51))
  assert.deepEqual(reasons(five), [])
})

test('a two-broker cluster is reported as waiting for a third, not as moving shards', () => {
  assert.deepEqual(reasons([broker(1, 256, 256), broker(2, 0, 0)]), [
    'one broker keeps all metadata until a third one joins',
  ])
})

test('dead, suspect and stopped brokers keep a cluster unsettled, but an empty removed broker does not', () => {
  const two = [broker(1, 256, 128), broker(2, 256, 128)]
  const gone = (how: Partial<Broker>): readonly string[] =>
    reasons([...two, broker(3, 256, 0, how)])
  assert.deepEqual(gone({ state: 'dead' }), ['broker 3 is dead'])
  assert.deepEqual(gone({ state: 'suspect' }), ['broker 3 is suspect'])
  assert.deepEqual(gone({ state: 'left' }), ['broker 3 was stopped'])
  assert.deepEqual(gone({ state: 'dead', role: 'removed' }), [
    'broker 3 is removed and still holds 256 shards',
  ])
  assert.deepEqual(reasons([...two, broker(3, 0, 0, { state: 'left', role: 'removed' })]), [])
})

test('a broker whose disk is full keeps a cluster from being settled', () => {
  assert.deepEqual(reasons([broker(1, 256, 128, { diskFull: true }), broker(2, 256, 128)]), [
    'the disk of broker 1 is full',
  ])
})

test('a drained broker that still holds data, ongoing moves and leaderless shards are reported', () => {
  const three = [broker(1, 256, 86), broker(2, 256, 85), broker(3, 256, 85)]
  assert.deepEqual(reasons([...three, broker(4, 0, 0)]), [
    'shards are being moved: brokers hold 256, 256, 256, 0',
  ])
  assert.deepEqual(reasons([...three, broker(4, 1, 0, { role: 'draining' })]), [
    'broker 4 is draining and still holds 1 shard',
    'shards are being moved: brokers hold 256, 256, 256',
  ])
  assert.deepEqual(reasons(three, 255), ['1 of 256 shards has no leader'])
  assert.deepEqual(reasons([broker(1, 256, 0), broker(2, 256, 128), broker(3, 256, 128)]), [
    'leadership is being spread: brokers lead 0, 128, 128',
  ])
})

test('leader balancing is not reported while shards have no leader', () => {
  const dead = { state: 'dead' } as const
  const last = [broker(1, 256, 0), broker(2, 256, 0, dead), broker(3, 256, 0, dead)]
  assert.deepEqual(reasons(last, 0), [
    'broker 2 is dead',
    'broker 3 is dead',
    '256 of 256 shards have no leader',
  ])
})

test('ranges that cannot be written, or have too few replicas, keep a cluster from being settled', () => {
  const brokers = [broker(1, 256, 256)]
  const counts = { topics: 0, ranges: 0, segments: 0, shards: 256, shardsLed: 256, issues: [] }
  const info = { clusterId: '', nodeId: '', brokerVersion: '', brokers, ...counts }
  assert.deepEqual(unsettled({ ...info, underReplicated: 1, unavailable: 2 }), [
    '2 ranges are unavailable',
    '1 range has too few replicas',
  ])
})
