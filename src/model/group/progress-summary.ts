// Turns stored progress into what the SDK and the HTTP API show to operators.

import { ALL_RECORDS, countRecords } from './progress.ts'
import { decodeProgress } from './progress-codec.ts'
import type { DescribedProgress } from './progress-messages.ts'
import type { GroupProgress, PartitionProgressSummary, WaitingRecord } from './summary.ts'

export function summariseProgress(described: DescribedProgress): GroupProgress {
  const partitions: PartitionProgressSummary[] = []
  const waitingRecords: WaitingRecord[] = []
  let oldest: number | null = null
  const sorted = described.toSorted((a, b) =>
    a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1,
  )
  for (const each of sorted) {
    const { topic, topicId, partition, committed, requests, ageMs = null } = each
    const {
      records = [],
      isFull = false,
      keys = [],
      position = 0,
    } = decodeProgress(each.progress)?.progress ?? {}
    partitions.push({
      topic,
      topicId,
      partition,
      oldestUnfinishedAgeMs: ageMs,
      isFull,
      position: Math.max(position, committed),
      unfinishedBefore: countRecords(keys.filter(({ lastOffset }) => lastOffset >= committed)),
    })
    if (ageMs !== null) oldest = Math.max(oldest ?? 0, ageMs)
    for (const record of records) {
      const { offset, lastOffset, timestamp, dueAtMs } = record
      if (lastOffset < committed) continue
      const own = requests.filter(
        (request) =>
          request.offset === ALL_RECORDS ||
          (offset <= request.offset && request.offset <= lastOffset),
      )
      waitingRecords.push({
        topic,
        partition,
        offset: Math.max(offset, committed),
        lastOffset,
        timestamp: timestamp < 0 ? null : timestamp,
        state: record.state,
        attempts: record.attempts,
        nextTryAtMs: dueAtMs === 0 ? null : dueAtMs,
        crashes: record.crashes,
        error: each.hidesErrors ? null : record.error,
        // A later retry does not undo giving up.
        pendingRequest: (own.find(({ action }) => action === 'give-up') ?? own[0])?.action ?? null,
      })
    }
  }
  waitingRecords.sort(
    (a, b) =>
      Number(isSuspect(b)) - Number(isSuspect(a)) || (a.timestamp ?? 0) - (b.timestamp ?? 0),
  )
  return { oldestUnfinishedAgeMs: oldest, partitions, waitingRecords }
}

function isSuspect({ state }: WaitingRecord): boolean {
  return state === 'suspect' || state === 'alone'
}
