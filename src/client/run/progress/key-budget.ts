// Keeps a consumer's progress within the room that the brokers have for its group.

import type { Progress, TrackedRecord } from '../../../model/group/progress.ts'
import { GROUP_LISTS_BYTES_MAX, WAITING_KEY_BYTES } from '../../../model/group/progress-codec.ts'

const GROUP_KEYS_MAX = GROUP_LISTS_BYTES_MAX / WAITING_KEY_BYTES
/** For the records that are running when their partitions stop. */
const RESERVE_SHARE = 0.1
/** Other members may have used the room since this one's last commit. */
const UNCOMMITTED_KEYS_MAX = 1000

export class KeyBudget {
  /** The keys in the consumer's backlogs, now and at their last stored commits. */
  keys = 0
  storedKeys = 0
  /** From the latest commit. Undefined before the first. */
  freeBytes: number | undefined

  /** `share` is the consumer's part of the group's partitions. */
  isUsedUp(share: number): boolean {
    const { keys, storedKeys, freeBytes } = this
    if (freeBytes === undefined) return keys >= share * (1 - RESERVE_SHARE) * GROUP_KEYS_MAX
    const free = freeBytes / WAITING_KEY_BYTES
    const room = free - RESERVE_SHARE * Math.min(GROUP_KEYS_MAX, free + storedKeys / share)
    const allowed = share >= 1 ? room : Math.min(UNCOMMITTED_KEYS_MAX, (share * room) / 2)
    return keys - storedKeys >= allowed
  }
}

export interface ListLengths {
  readonly keys: number
  readonly records: number
}

/** Ends the progress before the first key that is left out, so the records after that repeat. */
export function shortened(progress: Progress, lengths: ListLengths): Progress {
  const position = progress.keys[lengths.keys]?.offset ?? progress.position
  const rank = ({ state }: TrackedRecord): number => Number(state === 'waiting')
  return {
    ...progress,
    position,
    keys: progress.keys
      .filter(({ offset }) => offset < position)
      .map((key) =>
        key.lastOffset < position ? key : { ...key, lastOffset: position - 1, count: 0 },
      ),
    records: progress.records
      .toSorted((a, b) => rank(a) - rank(b))
      .slice(0, lengths.records)
      .sort((a, b) => a.offset - b.offset),
  }
}
