// The fake broker's handlers for LIST_OFFSETS and RESUME_SEARCH.

import type { ValueOf } from '../../../src/base/schema.ts'
import { readRecords } from '../../../src/model/batch/decode.ts'
import {
  operationOf,
  readRequest,
  requestIdOf,
  responseFrame,
} from '../../../src/wire/native/header.ts'
import {
  AT_EARLIEST,
  AT_LATEST,
  type ListedOffset,
  listOffsets,
  listUncommittedOffsets,
  resumeSearch,
} from '../../../src/wire/native/records.ts'
import { topicById } from './fake-log.ts'
import type { Ruling } from './fake-roles.ts'

type Asked = ValueOf<typeof listOffsets.request>['partitions'][number] & {
  readonly fromSegment?: number
}

const NONE = { offset: -1, timestamp: -1 }

export function listedOffsets(ruling: Ruling, frame: Uint8Array): Uint8Array {
  if (operationOf(frame) === listUncommittedOffsets.operation) {
    const partitions = readRequest(listUncommittedOffsets, frame)
      .partitions.map((asked) => listed(ruling, asked))
      .map((found) => ({ ...found, recordsEnd: found.offset }))
    return responseFrame(listUncommittedOffsets, requestIdOf(frame), { partitions })
  }
  const isResumed = operationOf(frame) === resumeSearch.operation
  const request = isResumed ? readRequest(resumeSearch, frame) : readRequest(listOffsets, frame)
  const partitions = request.partitions.map((asked) => listed(ruling, asked))
  return responseFrame(isResumed ? resumeSearch : listOffsets, requestIdOf(frame), { partitions })
}

function listed(ruling: Ruling, { topicId, partition, at, fromSegment = 0 }: Asked): ListedOffset {
  const topic = topicById(ruling.topics, topicId)
  const log = topic?.partitions[partition]
  if (topic === undefined || log === undefined) return { ...NONE, error: 'UNKNOWN_TOPIC' }
  if (at === AT_EARLIEST || at === AT_LATEST) {
    const offset = at === AT_EARLIEST ? log.start : log.end
    return { ...NONE, ...(ruling.notLeader(topic, partition) ?? { error: undefined, offset }) }
  }
  const records = log.batches.flatMap(({ batch }) => [...readRecords(batch)])
  const { offset = log.end, timestamp = -1 } = records.find((one) => one.timestamp >= at) ?? {}
  const refused = ruling.lacks?.(partition, fromSegment, offset)
  return { ...NONE, ...(refused ?? { error: undefined, offset, timestamp }) }
}
