// Which recovered entries a broker treats as committed at startup.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { type RecoveryDeps, settleRecovered } from '../../../../src/broker/maintenance/recovery.ts'
import { segmentFacts } from '../../../../src/broker/metadata/segment-facts.ts'
import { emptyState } from '../../../../src/core/metadata/machine.ts'
import type { MetadataState } from '../../../../src/core/metadata/types.ts'
import { type NodeId, nodeId, topicId } from '../../../../src/model/ids.ts'
import { CompleteMetadata } from '../../../support/broker/complete-metadata.ts'
import { type MemoryLog, MemoryStore } from '../../../support/broker/memory-store.ts'
import { createTopic, placement, policy, run } from '../../../support/metadata.ts'
import { LISTENER } from '../../../support/storage/segments.ts'

const NODES: readonly NodeId[] = ['a', 'b', 'c'].map((digit) => nodeId(digit.repeat(32)))
const TOPIC = topicId('1'.repeat(32))

function topicOn(replicas: readonly NodeId[]): MetadataState {
  const state = emptyState()
  const chosen = policy({ replicationFactor: replicas.length })
  const placed = [placement('', replicas)]
  assert.ok(run(state, createTopic({ topicId: TOPIC, policy: chosen, placement: placed })).ok)
  return state
}

/** Found at start: five durable entries, of which an envelope says that three were committed. */
async function settled(state: MetadataState): Promise<MemoryLog> {
  const store = new MemoryStore()
  const segment = state.topics.get(TOPIC)?.ranges[0]?.segments[0]?.segment ?? 0
  const log = store.create({ topicId: TOPIC, range: 0, segment }, LISTENER)
  log.durableEnd = 5
  Object.defineProperty(log, 'knownHighWatermark', { value: 3 })
  const told: string[] = []
  const parts = { store, metadata: new CompleteMetadata(state) } as unknown as RecoveryDeps
  await settleRecovered(parts, (done, of) => told.push(`${done} of ${of}`))
  assert.deepEqual(told, ['0 of 1'])
  return log
}

test('a sole replica treats all recovered entries as committed', async () => {
  assert.equal((await settled(topicOn(NODES.slice(0, 1)))).highWatermark, 5)
})

test('with other replicas, only recovered entries that are marked as committed count as committed', async () => {
  assert.equal((await settled(topicOn(NODES))).highWatermark, 3)
})

test('startup does not fail when there is no disk space to seal a recovered segment', async () => {
  const state = topicOn(NODES)
  const [topic] = state.topics.values()
  const range = topic?.ranges[0]
  const first = range?.segments[0]
  assert.ok(topic !== undefined && range !== undefined && first !== undefined)
  const sealed = { ...first, endEntry: 4 }
  const segments = [sealed, { ...first, segment: first.segment + 1 }]
  const ended = { ...topic, ranges: [{ ...range, segments }] }
  const store = new MemoryStore()
  const log = store.create({ topicId: TOPIC, range: 0, segment: first.segment }, LISTENER)
  log.durableEnd = 5
  log.seal = () => Promise.reject(new EastGuardError('STORAGE_FULL', 'no room'))
  const metadata = new CompleteMetadata({ ...state, topics: new Map([[TOPIC, ended]]) })
  await settleRecovered({ store, metadata } as unknown as RecoveryDeps)
  assert.equal(log.highWatermark, 4)
})

test('an operator can accept a loss only for data with no other replica', () => {
  const [own, other] = NODES as [NodeId, NodeId]
  assert.equal(segmentFacts(topicOn([own]), own).length, 1)
  assert.equal(segmentFacts(topicOn([other]), own).length, 0)
  assert.equal(segmentFacts(topicOn([own, other]), own).length, 0)
})
