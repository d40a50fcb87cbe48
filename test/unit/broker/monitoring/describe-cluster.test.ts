// The broker list. A broker that left without being removed is reported as missing.

import assert from 'node:assert/strict'
import test from 'node:test'
import type { BrokerOptions, PeerInfo } from '../../../../src/broker/common/options.ts'
import { describeCluster } from '../../../../src/broker/monitoring/describe-cluster.ts'
import { TopicTotals } from '../../../../src/broker/monitoring/topic-totals.ts'
import { emptyState } from '../../../../src/core/metadata/machine.ts'
import { nodeId as toNodeId } from '../../../../src/model/ids.ts'
import { CompleteMetadata } from '../../../support/broker/complete-metadata.ts'

type Described = ReturnType<typeof describeCluster>

const OWN = toNodeId('0'.repeat(32))
const MEMBER = toNodeId('1'.repeat(32))
const REMOVED = toNodeId('2'.repeat(32))
const UNKNOWN = toNodeId('3'.repeat(32))

test('a broker that was stopped is listed as left, until it is removed', () => {
  const { brokers } = describe('left', OWN)
  assert.deepEqual(
    brokers.map(({ nodeNumber, state, shards }) => [nodeNumber, state, shards]),
    [
      [1, 'alive', 1],
      [2, 'left', 1],
    ],
  )
})

test('a dead broker is not listed as a leader, even if it has no successor', () => {
  for (const state of ['alive', 'suspect'] as const) {
    assert.equal(describe(state, MEMBER).shardsLed, 1)
  }
  const { brokers, shardsLed } = describe('dead', MEMBER)
  assert.equal(shardsLed, 0)
  assert.ok(brokers.every(({ leads }) => leads === 0))
})

/** Three others, of which one is a member and one was removed; a single shard. */
function describe(state: PeerInfo['state'], leader: PeerInfo['nodeId']): Described {
  const { nodes, ...rest } = emptyState()
  nodes.set(OWN, { number: 1, role: 'member' })
  nodes.set(MEMBER, { number: 2, role: 'member' })
  nodes.set(REMOVED, { number: 3, role: 'removed' })
  const options = {
    nodeId: OWN,
    displayName: 'own',
    hostLabel: 'here',
    rackLabel: '',
    advertised: { host: '10.0.0.1', port: 2921 },
    shards: () => [{ members: [OWN, MEMBER], leader }],
    others: () => [MEMBER, REMOVED, UNKNOWN].map((node) => other(node, state)),
  } as Partial<BrokerOptions> as BrokerOptions
  const space = { totalBytes: 1, freeBytes: 1 }
  const view = { ...rest, nodes }
  return describeCluster(options, view, new TopicTotals(new CompleteMetadata(view)), space)
}

function other(nodeId: PeerInfo['nodeId'], state: PeerInfo['state']): PeerInfo {
  const address = { host: '10.0.0.2', port: 2922 }
  const names = { displayName: 'other', hostLabel: 'there', rackLabel: 'r', boot: 1 }
  return { nodeId, ...names, state, cluster: address, client: address, data: address }
}
