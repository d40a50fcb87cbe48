// The lag meter's calls for the members of groups, against a stub coordinator.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GroupLagMeter } from '../../../../src/broker/monitoring/group-lag.ts'
import type { GroupState } from '../../../../src/core/offsets/rules.ts'
import { systemClock } from '../../../../src/io/clock/system-clock.ts'

const END = 10
const clock = systemClock({ keepAlive: true })

/** Each group has committed the given offset. The members of the group `stuck` are never found. */
function meterOf(commits: Record<string, number>): { meter: GroupLagMeter; asked: string[] } {
  const asked: string[] = []
  const groups = Object.entries(commits).map(([group, offset]) => ({
    header: { group, kind: 'native' },
    activeAtMs: clock.wall(),
    positions: new Map([['t', { topicId: 't', partition: 0, offset, metadata: '' }]]),
  }))
  const progress = { get: () => undefined, entriesOf: () => [] }
  const offsets = {
    localGroups: async () => groups,
    topicsOf: async () => new Map([['t', { name: 't', logStartOffsets: [0] }]]),
    readLocal: async (group: string, view: (state: undefined, store: object) => unknown) => {
      if (group === 'moved') throw new Error('another broker leads this group')
      return view(undefined, { progress })
    },
    missed: { prune() {}, onCaughtUp() {} },
    droppedTopics({ header: { group } }: GroupState) {
      asked.push(group)
      return new Promise((resolve) => group === 'stuck' || resolve(new Set()))
    },
  }
  const records = { findOffsets: async () => [{ offset: END }] }
  const deps = { clock, offsets, records, options: {}, scope: { stopped: false } }
  return { meter: new GroupLagMeter(deps as never), asked }
}

function lagsOf({ groups }: GroupLagMeter): Record<string, number> {
  return Object.fromEntries(Array.from(groups, ([group, { records }]) => [group, records]))
}

test('only the members of a group that is behind are looked up', async () => {
  const { meter, asked } = meterOf({ done: END, behind: 4 })
  await meter.measure()
  assert.deepEqual(lagsOf(meter), { done: 0, behind: 6 })
  assert.deepEqual(asked, ['behind'])
})

test('an unanswered call holds up no other group, and is not repeated', {
  timeout: 5000,
}, async () => {
  const { meter, asked } = meterOf({ stuck: 0, behind: 4 })
  await meter.measure()
  await meter.measure()
  assert.deepEqual(lagsOf(meter), { behind: 6 })
  assert.deepEqual(asked, ['stuck', 'behind', 'behind'])
})

test('a failed call does not end the round', async () => {
  const { meter } = meterOf({ moved: 0, behind: 4 })
  await assert.rejects(meter.measure(), /another broker/)
  assert.deepEqual(lagsOf(meter), { behind: 6 })
})
