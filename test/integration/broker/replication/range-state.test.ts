// Replicas derive the same range state from the same entries, checked by the digest in each roll.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RangeReplica } from '../../../../src/broker/range/range-replica.ts'
import { RangeState } from '../../../../src/core/producers/range-state.ts'
import type { NodeId } from '../../../../src/model/ids.ts'
import { A, B, Rig } from './rig.ts'

const EXPIRY_MS = 3_600_000

function copyAt(rig: Rig, id: NodeId): RangeReplica {
  const replica = rig.node(id).broker.runtimes.get(rig.key.topicId)?.replicaOfRange(0)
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

test('a replica with diverged range state reports it at the next roll and adopts the staged state', async () => {
  await using rig = await Rig.make({ segmentEntries: 2 })
  await rig.produce(A, '0')
  const replica = copyAt(rig, B)
  await rig.until('B knows that it is committed', () => replica.committedEnd(0) === 1)
  const state = astray(folded(replica))
  state.begin(1)
  replica.state = state
  const alarms: string[] = []
  replica.context.log.error = (message) => void alarms.push(message)
  await rig.produce(A, '1')
  await rig.until('the next segment is open', () => replica.key.segment === 2)
  await replica.ensureLoaded()
  assert.deepEqual(folded(replica), folded(copyAt(rig, A)))
  assert.deepEqual(alarms, [
    'range state differs from the committed digest; reloading the staged snapshot',
  ])
})

test('replicas with equal range state keep it across a roll, and the follower does not encode it', async () => {
  await using rig = await Rig.make({ segmentEntries: 2 })
  const { state } = copyAt(rig, B)
  assert.ok(state !== undefined)
  Object.assign(state, { encode: () => assert.fail('it is written whole') })
  for (const value of ['0', '1']) await rig.produce(A, value)
  for (const replica of [copyAt(rig, A), copyAt(rig, B)]) {
    await rig.until('the next segment is open', () => replica.key.segment === 2)
    assert.notEqual(replica.state, undefined)
  }
})
