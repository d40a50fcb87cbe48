import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RangeContext } from '../../../../src/broker/range/context.ts'
import { RangeReplica } from '../../../../src/broker/range/range-replica.ts'
import { StagedSnapshots } from '../../../../src/broker/range/staged-snapshots.ts'
import type { Range, Topic } from '../../../../src/core/metadata/types.ts'

/** A range whose segments up to this one are there, the last of them open under a token of its own. */
function rangeAt(segment: number): Range {
  const segments = Array.from({ length: segment }, (_, i) => ({
    segment: i + 1,
    state: i + 1 < segment ? 'sealed' : 'open',
    token: `token-${i + 1}`,
    replicas: [],
    firstOffsets: [0],
    endEntry: 5,
  }))
  return { range: 0, firstPartition: 0, endPartition: 1, segments } as unknown as Range
}

const TOPIC = { topicId: '0'.repeat(32), name: 't', policy: {} } as unknown as Topic

function replicaWith(
  loadState: (key: { readonly segment: number }, token: string) => Promise<undefined>,
): RangeReplica {
  const context = {
    staged: new StagedSnapshots(),
    seals: { seal: () => {} },
    onSegmentClosed: () => {},
    reachable: () => [],
    replicaIndex: { update: () => {} },
    watched: new Set(),
    store: { find: () => undefined, loadState },
  } as unknown as RangeContext
  return new RangeReplica(context, { topic: TOPIC }, rangeAt(1), false)
}

test('a waiter woken by a roll loads the range state of the newly opened segment', () => {
  const asked: string[] = []
  const replica = replicaWith((key, token) => {
    asked.push(`${key.segment} ${token}`)
    return new Promise(() => {})
  })
  replica.watchers.add(0, { wake: () => void replica.ensureLoaded() })
  assert.ok(replica.update(rangeAt(2)))
  assert.deepEqual(asked, ['2 token-2'])
})

test('a waiting request gets NOT_LEADER, not DAMAGED, when a roll moves the range to other brokers', async () => {
  const replica = replicaWith(() => Promise.resolve(undefined))
  let loading: Promise<void> | undefined
  replica.watchers.add(0, { wake: () => void (loading ??= replica.ensureLoaded()) })
  replica.update(rangeAt(2))
  replica.stop('gone', { code: 'NOT_LEADER', message: 'the range has moved' })
  await assert.rejects(async () => loading, { code: 'NOT_LEADER' })
})
