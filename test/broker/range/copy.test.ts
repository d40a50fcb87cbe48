import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RangeContext } from '../../../src/broker/range/context.ts'
import { RangeReplica } from '../../../src/broker/range/range-replica.ts'
import { StagedSnapshots } from '../../../src/broker/range/staged-snapshots.ts'
import type { Range, Topic } from '../../../src/core/metadata/types.ts'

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

test('a waiter woken by a roll loads the range state of the newly opened segment', () => {
  const asked: string[] = []
  const context = {
    staged: new StagedSnapshots(),
    seals: { seal: () => {} },
    onSegmentClosed: () => {},
    reachable: () => [],
    store: {
      find: () => undefined,
      loadState: (key: { readonly segment: number }, token: string) => {
        asked.push(`${key.segment} ${token}`)
        return new Promise(() => {})
      },
    },
  } as unknown as RangeContext
  const topic = { topicId: '0'.repeat(32), name: 't', policy: {} } as unknown as Topic
  const copy = new RangeReplica(context, topic, rangeAt(1), false)
  copy.watchers.add(0, { wake: () => void copy.ensureLoaded() })
  assert.ok(copy.update(topic, rangeAt(2)))
  assert.deepEqual(asked, ['2 token-2'])
})
