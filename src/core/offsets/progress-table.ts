// The progress that consumers store through the SDK's `run`, and the operators' requests for waiting
// records, in one offsets partition. They have their own size budget, so they never take the room of
// offsets. Error texts and requests have separate limits within it, so that texts cannot displace
// progress, and an operator can still send requests to a group whose progress is at its limit.
//
//   u32 groups, then each: text name, list { topic id, u32 partition, progress, list request }

import { assert } from '../../base/assert.ts'
import { utf8 } from '../../base/bytes.ts'
import { xxh32 } from '../../base/checksum.ts'
import { type ByteReader, ByteWriter, Truncated } from '../../base/cursor.ts'
import { EastGuardError } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import type { Steps } from '../../base/steps.ts'
import {
  type ClaimRequest,
  TOPIC_PARTITION,
  type TopicPartition,
} from '../../model/group/offsets.ts'
import { ALL_RECORDS, type Progress, type RecordRequest } from '../../model/group/progress.ts'
import {
  decodeProgress,
  encodeProgress,
  errorBytesPerPartition,
  GROUP_ERRORS_BYTES_MAX,
  GROUP_LISTS_BYTES_MAX,
  isDetailed,
  listsBytes,
  PROGRESS_HEAD_BYTES,
  withErrorsUpTo,
} from '../../model/group/progress-codec.ts'
import {
  type GroupRequests,
  type NewRecordRequest,
  PARTITION_PROGRESS,
  type ProgressPage,
} from '../../model/group/progress-messages.ts'
import { Shares } from '../../model/group/shares.ts'
import { SECTION_PROGRESS_BYTES_MAX } from '../../model/segment/state-section.ts'
import { MIB } from '../../model/topic/policy.ts'
import { positionKey } from './rules.ts'

const ENTRY = s.struct({ ...TOPIC_PARTITION, ...PARTITION_PROGRESS })
const ENTRY_BYTES = ENTRY.minBytes + PROGRESS_HEAD_BYTES
const REQUEST_BYTES = 17
const BYTES_PER_STEP = 64 * 1024

const TABLE_BYTES_MAX = 6 * MIB
const TABLE_ERRORS_BYTES_MAX = 1.5 * MIB
const GROUP_REQUESTS_MAX = 1000
const TABLE_REQUESTS_MAX = 30_000
assert(
  TABLE_BYTES_MAX + TABLE_ERRORS_BYTES_MAX + TABLE_REQUESTS_MAX * REQUEST_BYTES <
    SECTION_PROGRESS_BYTES_MAX,
  'the largest progress table fits its part of the section',
)

/** The progress is kept encoded, which takes far less memory than its objects. */
export interface ProgressEntry extends s.ValueOf<typeof ENTRY> {
  readonly epoch: number
  /** The latest owner that is known to have continued from it. */
  readonly claimEpoch: number
  readonly sequence: number
  readonly oldestTimestamp: number
  readonly errorsAt: number
  readonly listsBytes: number
  readonly hash: number
}

class Usage {
  /** The size that counts towards the limit: the longest encoding, without error texts and requests. */
  bytes = 0
  listsBytes = 0
  errorBytes = 0
  requests = 0
  detailedEntries = 0

  add(entry: ProgressEntry, sign: number): void {
    this.bytes += sign * (ENTRY_BYTES + entry.listsBytes)
    this.listsBytes += sign * entry.listsBytes
    this.errorBytes += sign * errorBytesOf(entry)
    this.requests += sign * entry.requests.length
    this.detailedEntries += sign * Number(isDetailed(entry.progress))
  }
}

class GroupProgress extends Usage {
  /** By `positionKey`. */
  readonly entries: Map<string, ProgressEntry> = new Map()
}

export class ProgressTable {
  /** 0 while the table is empty. */
  hash = 0
  private readonly byGroup = new Map<string, GroupProgress>()
  private readonly total = new Usage()
  private readonly shares = new Shares()
  private readonly users: Pick<Shares, 'userOf'>

  constructor(users: Pick<Shares, 'userOf'>) {
    this.users = users
  }

  get isEmpty(): boolean {
    return this.byGroup.size === 0
  }

  get hasDetails(): boolean {
    return this.total.detailedEntries > 0
  }

  /** An upper bound on the size of the encoded table. */
  get encodedBytes(): number {
    const { bytes, errorBytes, requests } = this.total
    return this.isEmpty ? 0 : 4 + bytes + errorBytes + requests * REQUEST_BYTES
  }

  get(group: string, at: TopicPartition): ProgressEntry | undefined {
    return this.byGroup.get(group)?.entries.get(positionKey(at))
  }

  entriesOf(group: string): ProgressEntry[] {
    return [...(this.byGroup.get(group)?.entries.values() ?? [])]
  }

  /** By how much the keys and records of a group that has progress may still grow. */
  freeBytes(group: string): number {
    return Math.min(
      GROUP_LISTS_BYTES_MAX - (this.byGroup.get(group)?.listsBytes ?? 0),
      this.shares.roomOf(group, TABLE_BYTES_MAX - this.total.bytes),
    )
  }

  /** Those of the user's `idle` groups that have progress, if the table is crowded only with them. */
  crowding(user: string | undefined, idle: readonly string[]): readonly string[] {
    const isCrowded = (freed: number): boolean =>
      this.shares.isCrowded(user, this.total.bytes, TABLE_BYTES_MAX, freed)
    const idleBytes = idle.reduce((sum, group) => sum + (this.byGroup.get(group)?.bytes ?? 0), 0)
    if (!isCrowded(0) || isCrowded(idleBytes)) return []
    return idle.filter((group) => this.byGroup.has(group))
  }

  page(): ProgressPage {
    return Array.from(this.byGroup.keys(), (group) => ({
      group,
      partitions: this.entriesOf(group),
    }))
  }

  requestsOf(name: string): GroupRequests {
    const group = this.byGroup.get(name)
    if (group === undefined || group.requests === 0) return []
    return [...group.entries.values()]
      .flatMap(({ topicId, partition, requests }) =>
        requests.map((request) => ({ topicId, partition, ...request })),
      )
      .sort((a, b) => a.id - b.id)
  }

  /**
   * Returns false, and changes nothing, if the progress is invalid or there is no room for it.
   * `partitions` is the number of the group's partitions.
   */
  put(group: string, at: TopicPartition, bytes: Uint8Array, partitions: number): boolean {
    const decoded = decodeProgress(bytes)
    if (decoded === undefined) return false
    const { progress, errorsAt } = decoded
    const old = this.get(group, at)
    if (old?.epoch === progress.epoch && progress.sequence < old.sequence) return true
    if (!this.hasRoom(group, old, progress)) return false
    const freeErrorBytes = Math.min(
      GROUP_ERRORS_BYTES_MAX - (this.byGroup.get(group)?.errorBytes ?? 0),
      TABLE_ERRORS_BYTES_MAX - this.total.errorBytes,
    )
    const limit = Math.min(errorBytesPerPartition(partitions), freeErrorBytes + errorBytesOf(old))
    const kept = { progress, errorsAt, bytes: withErrorsUpTo(decoded, limit) }
    this.replace(group, at, entryOf(at, kept, this.requestsAfter(old?.requests ?? [], progress)))
    return true
  }

  /**
   * An owner that writes format 1 passes over a retry of all records, so it gets a request for each.
   * They leave half of the table to operators. While they do not fit, the retry stays, under a new id.
   */
  private requestsAfter(old: readonly RecordRequest[], progress: Progress): RecordRequest[] {
    const { appliedRequest, claimEpoch, records } = progress
    const pending = old.filter(({ id }) => id > appliedRequest)
    if (claimEpoch !== undefined || old.every(({ offset }) => offset !== ALL_RECORDS))
      return pending
    const others = pending.filter(({ offset }) => offset !== ALL_RECORDS)
    const room = TABLE_REQUESTS_MAX / 2 - this.total.requests + old.length - others.length
    const offsets = records.length <= room ? records.map(({ offset }) => offset) : [ALL_RECORDS]
    const firstId = (pending.at(-1)?.id ?? appliedRequest) + 1
    return others.concat(offsets.map((offset, i) => ({ id: firstId + i, action: 'retry', offset })))
  }

  /** Notes that the new owners continue from the stored progress, even if they never commit. */
  claim(group: string, partitions: ClaimRequest['partitions']): void {
    for (const at of partitions) {
      const old = this.get(group, at)
      const progress = old && decodeProgress(old.progress)?.progress
      if (old === undefined || progress === undefined) continue
      const claimed = decodeProgress(encodeProgress({ ...progress, claimEpoch: at.epoch }).bytes)
      if (claimed !== undefined) this.replace(group, at, entryOf(at, claimed, old.requests))
    }
  }

  /** Removes the progress of `partitions`, or by default of all partitions of the group. */
  discard(group: string, partitions?: readonly TopicPartition[]): void {
    const entries = this.byGroup.get(group)?.entries
    if (entries === undefined) return
    for (const at of partitions ?? [...entries.values()]) this.replace(group, at, undefined)
  }

  /**
   * Stores an operator's request for a waiting record, or throws the reason for its rejection. The
   * request's id is at least `serial`, so an id that the partition's owner has seen is not used
   * again after the progress was discarded.
   */
  addRequest(request: NewRecordRequest, committed: number, serial: number): void {
    const { group, partition, action, offset } = request
    const old = this.get(group, request)
    const decoded = old && decodeProgress(old.progress)
    const isTracked = decoded?.progress.records.some(
      (record) => Math.max(committed, record.offset) <= offset && offset <= record.lastOffset,
    )
    const isAll =
      action === 'retry' && offset === ALL_RECORDS && decoded?.progress.claimEpoch !== undefined
    if (old === undefined || decoded === undefined || !(isTracked || isAll)) {
      const message = `group '${group}' has no waiting record at offset ${offset} of partition ${partition}`
      throw new EastGuardError('RECORD_NOT_WAITING', message)
    }
    if (old.requests.some((each) => each.offset === offset && each.action === action)) return
    if (!isAll) checkRequests(`group '${group}'`, this.byGroup.get(group), GROUP_REQUESTS_MAX)
    checkRequests(`the offsets partition of group '${group}'`, this.total, TABLE_REQUESTS_MAX)
    const id = Math.max(serial, (old.requests.at(-1)?.id ?? decoded.progress.appliedRequest) + 1)
    this.replace(group, old, entryOf(old, decoded, [...old.requests, { id, action, offset }]))
  }

  /** Counts the group's progress towards the share of its current user. */
  countShare(name: string): void {
    const group = this.byGroup.get(name)
    const user = this.users.userOf(name)
    if (group === undefined || user === undefined) this.shares.delete(name)
    else this.shares.set(name, user, group.bytes)
  }

  *encode(w: ByteWriter): Steps<void> {
    let stepStart = w.size
    w.u32(this.byGroup.size)
    for (const [name, { entries }] of this.byGroup) {
      w.text(name).u32(entries.size)
      for (const entry of entries.values()) {
        ENTRY.write(w, entry)
        if (w.size - stepStart < BYTES_PER_STEP) continue
        stepStart = w.size
        yield
      }
    }
  }

  *decode(r: ByteReader): Steps<void> {
    let stepStart = r.at
    for (let groups = r.count(ENTRY.minBytes); groups > 0; groups--) {
      const name = r.text()
      for (let left = r.count(ENTRY.minBytes); left > 0; left--) {
        const stored = ENTRY.read(r)
        const decoded = decodeProgress(stored.progress)
        if (decoded === undefined) throw new Truncated(`group '${name}' has invalid progress`)
        this.replace(name, stored, entryOf(stored, decoded, stored.requests))
        if (r.at - stepStart < BYTES_PER_STEP) continue
        stepStart = r.at
        yield
      }
    }
  }

  private hasRoom(group: string, old: ProgressEntry | undefined, progress: Progress): boolean {
    const growth = listsBytes(progress) - (old?.listsBytes ?? 0)
    const used = this.byGroup.get(group)
    const before = used?.bytes ?? 0
    const after = (used?.bytes ?? nameBytes(group)) + (old === undefined ? ENTRY_BYTES : 0) + growth
    const free = TABLE_BYTES_MAX - this.total.bytes
    return (
      (used?.listsBytes ?? 0) + growth <= GROUP_LISTS_BYTES_MAX &&
      after - before <= free &&
      this.shares.refusal(this.users.userOf(group), { group, before, after, free }) === undefined
    )
  }

  private replace(name: string, at: TopicPartition, next: ProgressEntry | undefined): void {
    const key = positionKey(at)
    const group = this.byGroup.get(name) ?? new GroupProgress()
    const old = group.entries.get(key)
    if (old === next) return
    if (group.entries.size === 0) {
      group.bytes = nameBytes(name)
      this.total.bytes += group.bytes
      this.byGroup.set(name, group)
    }
    if (old !== undefined) this.count(group, old, -1)
    if (next === undefined) group.entries.delete(key)
    else {
      group.entries.set(key, next)
      this.count(group, next, 1)
    }
    if (group.entries.size === 0) {
      assert(
        group.listsBytes === 0 && group.errorBytes === 0 && group.requests === 0,
        'a group without progress uses none of its budgets',
      )
      this.total.bytes -= group.bytes
      this.byGroup.delete(name)
      assert(
        !this.isEmpty || (this.total.bytes === 0 && this.hash === 0),
        'an empty progress table adds nothing to the size or digest of its section',
      )
    }
    this.countShare(name)
  }

  private count(group: GroupProgress, entry: ProgressEntry, sign: number): void {
    group.add(entry, sign)
    this.total.add(entry, sign)
    this.hash = (this.hash + sign * entry.hash) | 0
  }
}

function entryOf(
  { topicId, partition }: TopicPartition,
  { bytes, errorsAt, progress }: NonNullable<ReturnType<typeof decodeProgress>>,
  requests: readonly RecordRequest[],
): ProgressEntry {
  const w = new ByteWriter()
  ENTRY.write(w, { topicId, partition, progress: bytes, requests })
  return {
    topicId,
    partition,
    // Copied, because a view would keep the whole record or snapshot in memory.
    progress: new Uint8Array(bytes),
    requests,
    epoch: progress.epoch,
    claimEpoch: progress.claimEpoch ?? progress.epoch,
    sequence: progress.sequence,
    oldestTimestamp: progress.oldestTimestamp,
    errorsAt,
    listsBytes: listsBytes(progress),
    hash: xxh32(w.finish()),
  }
}

function errorBytesOf(entry: ProgressEntry | undefined): number {
  return entry === undefined ? 0 : entry.progress.length - entry.errorsAt
}

/** The encoded size of a group's name and of its entry count. */
function nameBytes(group: string): number {
  return 2 + utf8(group).length + 4
}

function checkRequests(what: string, used: Usage | undefined, limit: number): void {
  if ((used?.requests ?? 0) < limit) return
  const message = `${what} has ${limit} requests that no member has applied, which is the limit`
  throw new EastGuardError('TOO_MANY_RECORD_REQUESTS', message)
}
