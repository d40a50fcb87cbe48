// Replicas derive the same range state from the same entries, checked by the digest in each roll.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RangeReplica } from '../../../../src/broker/range/range-replica.ts'
import { RangeState } from '../../../../src/core/producers/range-state.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { A, B, brokerAt, keyOf, produce, withReplicas } from './support.ts'

const EXPIRY_MS = 3_600_000

function copyAt(cluster: Cluster, id: number): RangeReplica {
  const replica = brokerAt(cluster, id).runtimes.get(keyOf(cluster).topicId)?.replicaOfRange(0)
  assert.ok(replica !== undefined)
  return replica
}

function folded(replica: RangeReplica): Uint8Array {
  assert.ok(replica.state !== undefined)
  return replica.state.encode()
}

/** Of whom the greatest producer that has expired here is 7, not none. */
function astray(bytes: Uint8Array): RangeState {
  const changed = bytes.slice()
  changed.fill(0, 10, 17)
  changed[17] = 7
  return RangeState.decode(changed, EXPIRY_MS)
}

test('a replica with diverged range state reports it at the next roll and adopts the staged state', () =>
  withReplicas({ segmentEntries: 2 }, async (cluster) => {
    await produce(cluster, A, '0')
    const replica = copyAt(cluster, B)
    await cluster.until('B knows that it is committed', () => replica.committedEnd(0) === 1)
    const state = astray(folded(replica))
    state.begin(1)
    replica.state = state
    const alarms: string[] = []
    replica.context.log.error = (message) => void alarms.push(message)
    await produce(cluster, A, '1')
    await cluster.until('the next segment is open', () => replica.key.segment === 2)
    await replica.ensureLoaded()
    assert.deepEqual(folded(replica), folded(copyAt(cluster, A)))
    assert.deepEqual(alarms, [
      'range state differs from the committed digest; reloading the staged snapshot',
    ])
  }))

test('replicas with equal range state keep it across a roll, and the follower does not encode it', () =>
  withReplicas({ segmentEntries: 2 }, async (cluster) => {
    const { state } = copyAt(cluster, B)
    assert.ok(state !== undefined)
    Object.assign(state, { encode: () => assert.fail('it is written whole') })
    for (const value of ['0', '1']) await produce(cluster, A, value)
    for (const replica of [copyAt(cluster, A), copyAt(cluster, B)]) {
      await cluster.until('the next segment is open', () => replica.key.segment === 2)
      assert.notEqual(replica.state, undefined)
    }
  }))
