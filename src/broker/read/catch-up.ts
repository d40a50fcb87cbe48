// Paces the consumers that are behind. A connection's next read from a file or the object store
// waits until the budget has covered its last one, so it holds no memory while it waits.
//
// The wait is limited, so that each connection can read faster than the producers write, however
// many others are behind.

import { activeRange } from '../../core/metadata/lookup.ts'
import type { Range } from '../../core/metadata/types.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { entriesBytes } from '../../wire/data/entries.ts'
import type { RangeContext } from '../range/context.ts'
import type { TopicRuntime } from '../range/topic-runtime.ts'
import type { ReadAccount } from './file-reads.ts'

/** A read this close to the end of its partition is a tail read, even if it misses the cache. */
const TAIL_RECORDS = 1000
const SEGMENTS_SEARCHED = 8
const PRODUCER_RATE_FACTOR = 2
/**
 * A connection that has paused between reads may make up for at most this much of the pause by
 * reading faster.
 */
const CREDIT_MS_MAX = 1000

export function isCatchingUp(offset: number, logEnd: number): boolean {
  return logEnd - offset > TAIL_RECORDS
}

export function onCatchUpRead(
  { budget, clock }: Pick<RangeContext, 'budget' | 'clock'>,
  account: ReadAccount,
  {
    runtime,
    partition,
  }: { readonly runtime: Pick<TopicRuntime, 'replicaOf' | 'topic'>; readonly partition: number },
  entries: readonly Entry[],
): void {
  const bytes = entriesBytes(entries)
  // Without a replica of the open segment, this broker's append rate omits the partition's writes,
  // so their rate is estimated.
  const producerRate =
    runtime.replicaOf(partition) === undefined
      ? estimatedWriteRate(activeRange(runtime.topic, partition), clock.wall())
      : 0
  const rate = PRODUCER_RATE_FACTOR * Math.max(budget.appendRate, producerRate)
  const costMs = (1000 * bytes) / Math.max(budget.catchUpMinRate, rate)
  const nowMs = clock.monotonic()
  account.dueMs = Math.min(nowMs, Math.max(account.dueMs, nowMs - CREDIT_MS_MAX)) + costMs
  const turn = budget.spend('catch_up', bytes, account.dueMs - nowMs)
  account.turn = turn
  void turn?.then(() => {
    if (account.turn === turn) account.turn = undefined
  })
}

/**
 * Estimates a range's bytes per second from its last segment of known size. That size is doubled,
 * because the time since the segment was opened also covers the open segment, which at a steady
 * rate is at most as large.
 */
function estimatedWriteRate(range: Range | undefined, wallMs: number): number {
  const last = range?.segments
    .slice(-SEGMENTS_SEARCHED)
    .findLast(({ bytes }) => bytes !== undefined)
  if (last?.bytes === undefined) return 0
  return (2000 * last.bytes) / Math.max(1, wallMs - last.openedAtMs)
}
