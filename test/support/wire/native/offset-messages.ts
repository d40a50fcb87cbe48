// Generators for the committed offset messages.

import { GROUP_KINDS } from '../../../../src/model/group/summary.ts'
import * as wire from '../../../../src/wire/native/groups.ts'
import { fc } from '../../fast-check.ts'
import type { MessageCase } from './messages.ts'

function list<T>(item: fc.Arbitrary<T>): fc.Arbitrary<T[]> {
  return fc.array(item, { maxLength: 2 })
}

const text = fc.string({ unit: 'binary', maxLength: 8 })
const u53 = fc.maxSafeNat()
const partition = { topicId: fc.stringMatching(/^[0-9a-f]{32}$/), partition: fc.nat() }
const offset = { ...partition, offset: fc.maxSafeInteger(), metadata: text }
const offsets = list(fc.record(offset))
const summary = { group: text, kind: fc.constantFrom(...GROUP_KINDS) }
const assignment = list(fc.record({ topic: text, partitions: list(fc.nat()) }))
const progress = fc.uint8Array({ maxLength: 8 })
const action = { action: fc.constantFrom('retry', 'give-up'), offset: u53 }
const requests = list(fc.record({ id: u53, ...action }))
const empty = fc.constant({})

export const OFFSET_MESSAGES: readonly MessageCase[] = [
  {
    name: 'CLAIM_OFFSETS',
    message: wire.claimOffsets,
    request: fc.record({ group: text, partitions: list(fc.record({ ...partition, epoch: u53 })) }),
    response: fc.record({ incarnation: u53, offsets }),
  },
  {
    name: 'COMMIT_OFFSETS',
    message: wire.commitOffsets,
    request: fc.record({
      group: text,
      incarnation: u53,
      rewind: fc.boolean(),
      offsets: list(fc.record({ ...offset, epoch: u53 })),
    }),
    response: empty,
  },
  {
    name: 'FETCH_OFFSETS',
    message: wire.fetchOffsets,
    request: fc.record({ group: text, liveMembers: fc.boolean() }),
    response: fc.record({
      ...summary,
      incarnation: u53,
      version: u53,
      generation: u53,
      members: list(fc.record({ memberId: text, clientId: text, assignment })),
      record: fc.uint8Array({ maxLength: 8 }),
      offsets: list(fc.record({ ...offset, topic: text })),
    }),
  },
  {
    name: 'RESET_OFFSETS',
    message: wire.resetOffsets,
    request: fc.record({ ...summary, offsets }),
    response: empty,
  },
  {
    name: 'DELETE_GROUP',
    message: wire.deleteGroup,
    request: fc.record({ group: text }),
    response: empty,
  },
  {
    name: 'LIST_GROUPS',
    message: wire.listGroups,
    request: empty,
    response: fc.record({ groups: list(fc.record(summary)) }),
  },
  {
    name: 'COMMIT_PROGRESS',
    message: wire.commitProgress,
    request: fc.record({
      group: text,
      incarnation: u53,
      rewind: fc.boolean(),
      offsets: list(fc.record({ ...offset, epoch: u53 })),
      progress: list(progress),
    }),
    response: fc.record({ isSupported: fc.boolean(), refused: list(fc.nat()) }),
  },
  {
    name: 'FETCH_PROGRESS',
    message: wire.fetchProgress,
    request: fc.record({ group: text, partitions: list(fc.record(partition)) }),
    response: fc.record({
      isSupported: fc.boolean(),
      partitions: list(fc.record({ progress, requests })),
    }),
  },
  {
    name: 'FETCH_RECORD_REQUESTS',
    message: wire.fetchRecordRequests,
    request: fc.record({ group: text }),
    response: fc.record({ requests: list(fc.record({ ...partition, id: u53, ...action })) }),
  },
  {
    name: 'FIND_OUTPUTS',
    message: wire.findOutputs,
    request: fc.record({
      group: text,
      output: partition.topicId,
      inputs: list(fc.record({ ...partition, offset: u53 })),
    }),
    response: fc.record({
      outputs: list(
        fc.record({ input: fc.nat(), partition: fc.nat(), offset: u53, index: fc.nat() }),
      ),
    }),
  },
  {
    name: 'ADD_RECORD_REQUEST',
    message: wire.addRecordRequest,
    request: fc.record({ group: text, ...partition, ...action }),
    response: empty,
  },
  {
    name: 'CLAIM_PROGRESS',
    message: wire.claimProgress,
    request: fc.record({ group: text, partitions: list(fc.record({ ...partition, epoch: u53 })) }),
    response: fc.record({
      claimed: fc.option(
        fc.record({
          claim: fc.record({ incarnation: u53, offsets }),
          partitions: list(fc.record({ progress, requests })),
        }),
        { nil: undefined },
      ),
    }),
  },
  {
    name: 'DESCRIBE_PROGRESS_DETAILS',
    message: wire.describeProgressDetails,
    request: fc.record({ group: text }),
    response: fc.record({
      partitions: list(
        fc.record({
          ...partition,
          topic: text,
          committed: u53,
          ageMs: fc.option(u53, { nil: undefined }),
          hidesErrors: fc.boolean(),
          progress,
          requests,
        }),
      ),
    }),
  },
]
