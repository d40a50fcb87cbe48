// How describe-cluster reports unavailable and under-replicated ranges.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import { SegmentCopies } from '../../../src/cli/commands/segment-copies.ts'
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
  assert.deepEqual([code, err], [0, 'waiting: refused\n'])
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
