import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Command } from '../../../../src/core/metadata/commands.ts'
import { apply, emptyState } from '../../../../src/core/metadata/machine.ts'
import {
  pendingRemovalOf,
  policyInEffect,
  savedPolicy,
} from '../../../../src/core/metadata/pending-removals.ts'
import type { PolicyChanges } from '../../../../src/core/metadata/policy-codec.ts'
import { decodeSnapshot, encodeSnapshot } from '../../../../src/core/metadata/snapshot.ts'
import {
  isCompacted,
  MIB,
  retentionLimits,
  type TopicPolicy,
} from '../../../../src/model/topic/policy.ts'
import { NO_DEADLINE_MS, removesMore } from '../../../../src/model/topic/removal.ts'
import { fc } from '../../../support/fast-check.ts'
import { createTopic, placement, policy, topic } from '../../../support/metadata.ts'
import { seedCount } from '../../../support/seed-count.ts'

const topicId = topic(1)
const until = (deadlineMs: number) => ({ sinceMs: 0, deadlineMs })

/** Every command is followed by a snapshot and a restart. */
function shardWith(initial: Partial<TopicPolicy>) {
  let state = emptyState()
  const run = (command: Command): string => {
    const { result } = apply(state, command, state.appliedIndex + 1)
    state = decodeSnapshot(encodeSnapshot(state))
    return result.ok ? 'ok' : result.code
  }
  run(createTopic({ topicId, policy: policy({ partitions: 2, ...initial }) }))
  const current = () => state.topics.get(topicId) ?? assert.fail('the topic is gone')
  return {
    run,
    current,
    pending: () => pendingRemovalOf(current()),
    limits: () => retentionLimits(policyInEffect(current())),
    alter: (changes: PolicyChanges, deadlineMs?: number) =>
      run({
        kind: 'AlterTopic',
        topicId,
        changes,
        ...(deadlineMs && { undoWindow: until(deadlineMs) }),
      }),
    remove: (deadlineMs: number) =>
      run({ kind: 'DeleteTopic', topicId, undoWindow: until(deadlineMs) }),
    end: (outcome: 'undo' | 'purge', removal: 'deletion' | 'policy', deadlineMs: number) =>
      run({ kind: 'EndRemoval', topicId, outcome, removal, deadlineMs }),
  }
}

test('only a lower limit that is in effect, or another cleanup policy, removes more', () => {
  const compact = { cleanupPolicy: 'compact' } as const
  const cases: [Partial<TopicPolicy>, Partial<TopicPolicy>, boolean][] = [
    [{}, { retentionMs: 2160 }, true],
    [{}, { retentionMs: -1 }, false],
    [{ retentionMs: -1 }, { retentionMs: 1e12 }, true],
    [{}, { retentionBytes: MIB }, true],
    [{}, { cleanupPolicy: 'delete' }, false],
    [{}, compact, true],
    [compact, { retentionMs: 2160 }, false],
    [compact, { deleteRetentionMs: 0 }, true],
    [{}, { deleteRetentionMs: 0 }, false],
    [{ ...compact, minCompactionLagMs: 9 }, { minCompactionLagMs: 0 }, true],
    [{ retentionMode: 'disabled' }, { retentionMode: 'enabled' }, true],
    [{}, { retentionMode: 'disabled' }, false],
    [{ retentionBytes: MIB }, { retentionScope: 'range' }, true],
    [{}, { retentionScope: 'range' }, false],
  ]
  for (const [before, changes, expected] of cases)
    assert.equal(
      removesMore(policy(before), policy({ ...before, ...changes })),
      expected,
      JSON.stringify([before, changes]),
    )
})

test('one undo reverts several changes, but keeps other keys and a limit that was raised since', () => {
  const shard = shardWith({ retentionMs: 9000, retentionBytes: 2 * MIB })
  shard.alter({ retentionMs: 5000 }, 10)
  shard.alter({ retentionBytes: 9 * MIB, tier: 'low' }, 20)
  assert.equal(shard.pending()?.deadlineMs, 10)
  shard.alter({ retentionMs: 2000, retentionBytes: MIB }, 30)
  assert.deepEqual([shard.limits().retentionMs, shard.limits().retentionBytes], [9000, 9 * MIB])
  assert.equal(shard.end('purge', 'policy', 10), 'NO_PENDING_REMOVAL')
  assert.equal(shard.end('undo', 'policy', 30), 'ok')
  const { retentionMs, retentionBytes, tier } = shard.current().policy
  assert.deepEqual([retentionMs, retentionBytes, tier], [9000, 9 * MIB, 'low'])
})

test('a shorter window or none does not end a pending removal early, but a change back does', () => {
  const shard = shardWith({ retentionMs: 9000 })
  shard.alter({ retentionMs: 5000 }, 30)
  shard.alter({ retentionMs: 4000 }, 20)
  shard.alter({ retentionMs: 3000 })
  assert.deepEqual([shard.pending()?.deadlineMs, shard.limits().retentionMs], [30, 9000])
  shard.alter({ retentionMs: 9000 }, 40)
  assert.equal(shard.pending(), undefined)
})

test('the previous size limit grows with added partitions', () => {
  const shard = shardWith({ retentionBytes: 4 * MIB })
  shard.alter({ retentionBytes: MIB }, 10)
  shard.run({
    kind: 'AddPartitions',
    topicId,
    partitions: 4,
    placement: placement(),
    timeMs: 0,
    scaleRetention: true,
  })
  assert.equal(shard.limits().retentionBytes, 8 * MIB)
})

test('late commands remove nothing from a deleted topic, and a late purge spares a later deletion', () => {
  const shard = shardWith({ retentionMs: 9000 })
  shard.remove(10)
  const seen = { segments: [1], retentionMs: 9000, retentionBytes: -1 }
  assert.equal(
    shard.run({ kind: 'DropSegments', topicId, range: 0, belowSegment: 2, seen }),
    'METADATA_CONFLICT',
  )
  assert.equal(shard.run({ kind: 'DeleteTopic', topicId }), 'UNKNOWN_TOPIC')
  assert.equal(
    shard.run({ kind: 'SetLogStart', topicId, starts: [{ partition: 0, offset: 1 }] }),
    'UNKNOWN_TOPIC',
  )
  assert.equal(shard.alter({ retentionMs: 1000 }), 'UNKNOWN_TOPIC')
  shard.end('undo', 'deletion', 10)
  shard.remove(20)
  assert.equal(shard.end('purge', 'deletion', 10), 'NO_PENDING_REMOVAL')
})

test('after an undone deletion, an earlier change of policy can still be undone', () => {
  const shard = shardWith({ retentionMs: 9000 })
  shard.alter({ retentionMs: 1000 }, 10)
  shard.remove(20)
  assert.equal(shard.end('purge', 'policy', 10), 'NO_PENDING_REMOVAL')
  shard.end('undo', 'deletion', 20)
  assert.equal(shard.end('undo', 'deletion', 20), 'NO_PENDING_REMOVAL')
  assert.equal(shard.end('undo', 'policy', 20), 'ok')
  assert.equal(shard.current().policy.retentionMs, 9000)
})

test('a topic that has just become compacted does not fall back to its old retention unguarded', () => {
  const shard = shardWith({ retentionMs: 9000 })
  shard.alter({ cleanupPolicy: 'compact', protection: 'enabled' }, 10)
  const saved = savedPolicy(shard.current())
  assert.deepEqual([saved.cleanupPolicy, saved.retentionMs], ['delete', -1])
  assert.equal(shard.end('undo', 'policy', 10), 'TOPIC_PROTECTED')
  shard.alter({ protection: 'disabled' })
  shard.alter({ cleanupPolicy: 'delete' }, 20)
  assert.deepEqual([shard.pending()?.deadlineMs, shard.limits().retentionMs], [20, -1])
})

test('without a purge or a deadline, no changes and undos remove what the first policy keeps', () => {
  const cleanupPolicy = fc.constantFrom('delete', 'compact', 'compact,delete')
  const limit = fc.constantFrom(1000, 9000)
  const change = fc.record({ cleanupPolicy, retentionMs: limit, deleteRetentionMs: limit })
  const steps = fc.array(fc.option(change, { freq: 3 }), { maxLength: 8 })
  fc.assert(
    fc.property(cleanupPolicy, steps, (initial, changes) => {
      const shard = shardWith({
        cleanupPolicy: initial,
        retentionMs: 9000,
        deleteRetentionMs: 9000,
      })
      const first = shard.current().policy
      for (const [i, each] of changes.entries()) {
        const deadlineMs = shard.pending()?.deadlineMs ?? 0
        if (each === null) {
          shard.end('undo', 'policy', deadlineMs)
          assert.equal(shard.end('undo', 'policy', deadlineMs), 'NO_PENDING_REMOVAL')
          assert.ok((shard.pending()?.deadlineMs ?? Infinity) >= NO_DEADLINE_MS)
        } else assert.equal(shard.alter(each, i + 1), 'ok')
        for (const now of [policyInEffect(shard.current()), savedPolicy(shard.current())]) {
          assert.ok(
            [-1, retentionLimits(first).retentionMs].includes(retentionLimits(now).retentionMs),
          )
          if (isCompacted(now))
            assert.deepEqual([isCompacted(first), now.deleteRetentionMs], [true, 9000])
        }
      }
    }),
    { numRuns: seedCount(20_000, 500) },
  )
})

test('one request can change the cleanup policy back and protect the topic', () => {
  const shard = shardWith({})
  shard.alter({ cleanupPolicy: 'compact' }, 10)
  assert.equal(shard.alter({ cleanupPolicy: 'delete', protection: 'enabled' }, 20), 'ok')
})

test('protection is refused while it would not stop a pending change', () => {
  const shard = shardWith({ retentionMs: 9000 })
  shard.alter({ retentionMs: 1000 }, 10)
  assert.equal(shard.alter({ protection: 'enabled' }), 'INVALID_POLICY')
  assert.equal(shard.alter({ protection: 'enabled', retentionMs: 9000 }), 'ok')
})
