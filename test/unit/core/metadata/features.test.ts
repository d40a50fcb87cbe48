import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  decodeCommand,
  encodeCommand,
  requirementOf,
} from '../../../../src/core/metadata/command-codec.ts'
import type { Command } from '../../../../src/core/metadata/commands.ts'
import { featureLevel } from '../../../../src/core/metadata/features.ts'
import { apply, emptyState } from '../../../../src/core/metadata/machine.ts'
import type { PolicyChanges } from '../../../../src/core/metadata/policy-codec.ts'
import { decodeSnapshot, encodeSnapshot } from '../../../../src/core/metadata/snapshot.ts'
import { clusterId, nodeId } from '../../../../src/model/ids.ts'
import type { StoredPolicy } from '../../../../src/model/topic/stored-policy.ts'
import { createTopic, placement, topic } from '../../../support/metadata.ts'

test('the feature level follows the oldest broker, never falls, and survives snapshots', () => {
  const id = (digit: string): ReturnType<typeof nodeId> => nodeId(digit.repeat(32))
  let state = emptyState()
  const run = (command: Command): number | string => {
    const { result } = apply(state, decodeCommand(encodeCommand(command)), state.appliedIndex + 1)
    state = decodeSnapshot(encodeSnapshot(state))
    return result.ok ? featureLevel(state) : result.code
  }
  const support = (node: string, level: number): number | string =>
    run({ kind: 'SetSupportedLevel', nodeId: id(node), level })
  run({ kind: 'FoundCluster', clusterId: clusterId('f'.repeat(32)), shards: 1, timeMs: 0 })
  for (const node of 'ab') run({ kind: 'AddNode', nodeId: id(node) })
  assert.equal(support('c', 2), 'UNKNOWN_BROKER')
  assert.deepEqual(
    [support('a', 2), support('a', 1), support('b', 3), support('a', 2)],
    [1, 1, 1, 2],
  )
  assert.equal(support('a', 1), 'UNSUPPORTED_VERSION')
  assert.equal(run({ kind: 'SetNodeRole', nodeId: id('a'), role: 'draining' }), 2)
  assert.equal(run({ kind: 'SetNodeRole', nodeId: id('a'), role: 'removed' }), 3)
  run({ kind: 'AddNode', nodeId: id('c') })
  assert.equal(support('b', 4), 3)
})

test('a command needs the level of its extension only if an added field is set', () => {
  const growth = {
    kind: 'AddPartitions',
    topicId: topic(1),
    partitions: 2,
    placement: placement(),
    timeMs: 1,
  }
  const levels = [undefined, false, true].map(
    (scaleRetention) => requirementOf({ ...growth, scaleRetention } as Command).level,
  )
  assert.deepEqual(levels, [1, 1, 2])
})

test('the texts of Kafka configs are kept in commands and in snapshots', () => {
  const state = emptyState()
  const alter = { kind: 'AlterTopic', topicId: topic(1) } as const
  for (const command of [
    createTopic(),
    { ...alter, changes: { kafkaConfigs: { 'flush.ms': ' 1' } } },
    { ...alter, changes: { retentionMs: 5000 } },
    { ...alter, changes: { deletedKafkaConfigs: ['flush.ms'] } },
  ]) {
    assert.deepEqual(decodeCommand(encodeCommand(command)), command)
    assert.ok(apply(state, command, state.appliedIndex + 1).result.ok)
    assert.deepEqual(decodeSnapshot(encodeSnapshot(state)).topics, state.topics)
  }
})

test('an AlterTopic with the policy that its proposer saw needs level 2, and that policy', () => {
  let state = emptyState()
  const run = (command: Command): string => {
    const { result } = apply(state, decodeCommand(encodeCommand(command)), state.appliedIndex + 1)
    state = decodeSnapshot(encodeSnapshot(state))
    return result.ok ? 'ok' : result.code
  }
  const current = (): StoredPolicy => state.topics.get(topic(1))?.policy ?? assert.fail()
  const alter = { kind: 'AlterTopic', topicId: topic(1), changes: { retentionMs: 5000 } } as const
  run(createTopic())
  assert.equal(requirementOf(alter).level, 1)
  assert.equal(requirementOf({ ...alter, seen: current() }).level, 2)
  const concurrent: PolicyChanges[] = [
    { segmentMs: 7000 },
    { kafkaConfigs: { 'flush.ms': '1' } },
    { kafkaConfigs: { 'flush.ms': '2' } },
    { deletedKafkaConfigs: ['flush.ms'] },
  ]
  for (const changes of concurrent) {
    const seen = current()
    assert.equal(run({ ...alter, changes, seen }), 'ok')
    assert.equal(run({ ...alter, seen }), 'METADATA_CONFLICT')
    assert.notEqual(current().retentionMs, 5000)
  }
})
