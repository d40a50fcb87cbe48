// Arbitrary GROUP_PUBLISH and GROUP_WATCH messages.

import type { GroupMessage, GroupUpdate } from '../../../../src/model/group/membership.ts'
import type { TopicId } from '../../../../src/model/ids.ts'
import { groupPublish, groupWatch } from '../../../../src/wire/native/groups.ts'
import { fc } from '../../fast-check.ts'
import type { MessageCase } from './messages.ts'

function list<T>(item: fc.Arbitrary<T>): fc.Arbitrary<T[]> {
  return fc.array(item, { maxLength: 2 })
}

const offset = fc.maxSafeNat()
const text = fc.string({ unit: 'binary', maxLength: 5 })
const topicId = fc.constantFrom('0f'.repeat(16), 'a1'.repeat(16)) as fc.Arbitrary<TopicId>
const topics = list(
  fc.record({ name: fc.constantFrom('a', 'orders'), topicId, partitions: fc.nat() }),
)
const profile = fc.record({
  consumerId: text,
  instanceId: text,
  clientName: text,
  sessionTimeoutMs: fc.integer({ min: 300, max: 1_800_000 }),
})
const partition = { topicId, partition: fc.nat() }
const sender = { memberId: offset }
const heartbeat = { ...sender, heartbeatOffset: offset }
const reader = { group: text, version: fc.maxSafeInteger() }

const message: fc.Arbitrary<GroupMessage> = fc.oneof(
  fc.record({ kind: fc.constant('join'), profile, topics, rejoin: fc.boolean() }),
  fc.record({ ...sender, kind: fc.constantFrom('heartbeat', 'leave') }),
  fc.record({ ...sender, kind: fc.constant('subscribe'), topics }),
  fc.record({ ...sender, kind: fc.constant('evict'), targets: list(fc.record(heartbeat)) }),
  fc.record({ ...sender, kind: fc.constant('acquire'), partitions: list(fc.record(partition)) }),
  fc.record({
    ...sender,
    kind: fc.constant('release'),
    partitions: list(fc.record({ ...partition, epoch: offset })),
  }),
)

const update: fc.Arbitrary<GroupUpdate> = fc.oneof(
  fc.record({ changes: list(fc.record({ offset, message })) }),
  fc.record({
    version: offset,
    members: list(
      fc.record({ ...heartbeat, heartbeatTimeMs: offset, replaced: fc.boolean(), profile, topics }),
    ),
    owners: list(fc.record({ ...partition, ...sender, epoch: offset })),
  }),
)

export const GROUP_LOG_MESSAGES: readonly MessageCase[] = [
  {
    name: 'GROUP_PUBLISH',
    message: groupPublish,
    request: fc.record({ ...reader, previousHeartbeat: offset, message }),
    response: fc.record({ ...sender, offset, update, silent: list(fc.record(heartbeat)) }),
  },
  { name: 'GROUP_WATCH', message: groupWatch, request: fc.record(reader), response: update },
]
