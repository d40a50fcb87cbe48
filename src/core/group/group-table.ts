// The groups of one partition of the assignments topic, kept as a range state section. A record's
// key is the group name and its value is a group message.
//
//   section   list { text group │ i64 time of its latest message │ snapshot }
//
// Version 2 adds each group's user: see model/group/shares.ts.

import { fromUtf8 } from '../../base/bytes.ts'
import { ByteReader, type ByteWriter } from '../../base/cursor.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import type { Steps } from '../../base/steps.ts'
import { RecordReader } from '../../model/batch/decode.ts'
import type {
  GroupChange,
  GroupMember,
  GroupMessage,
  GroupUpdate,
  MemberProfile,
  SubscribedTopic,
} from '../../model/group/membership.ts'
import { GROUP_MESSAGE, GROUP_SNAPSHOT } from '../../model/group/membership.ts'
import { checkGroupName } from '../../model/group/name.ts'
import { SHARE_LEVELS, Shares, userOf } from '../../model/group/shares.ts'
import type { Entry } from '../../model/segment/entry.ts'
import {
  SECTION_BYTES_MAX,
  type SectionType,
  type StateSection,
} from '../../model/segment/state-section.ts'
import { GroupState } from './group-state.ts'
import { ABANDONED_GROUP_MS } from './timings.ts'

const RECENT_CHANGES_MAX = 64
const GROUP_BYTES_MAX: number = SECTION_BYTES_MAX / 2
/** New groups are refused first, which leaves room for existing ones to rebalance. */
const ADMISSION_BYTES_MAX: number = SECTION_BYTES_MAX * 0.75
const OWNER_BYTES = 36

interface Group {
  readonly state: GroupState
  timeMs: number
  bytes: number
  /** The changes after version `recentFrom`. A cache for readers; not stored. */
  readonly recent: GroupChange[]
  recentFrom: number
  /** Shared by the readers until the next message, so that many of them cost one copy. */
  snapshot?: GroupUpdate | undefined
}

export class GroupTable implements StateSection {
  /** The size in version 1, to which the limits apply. */
  private bytes = 4
  /** Ordered by latest message, oldest first. */
  private readonly groups = new Map<string, Group>()
  private readonly shares = new Shares()

  get encodedBytes(): number {
    return this.bytes + this.shares.encodedBytes(this.groups.size)
  }

  get level(): number {
    return this.shares.level
  }

  get(group: string): GroupState | undefined {
    return this.groups.get(group)?.state
  }

  /** `nextOffset` is the first offset that has not been applied. */
  updateSince(name: string, version: number, nextOffset: number): GroupUpdate {
    const group = this.groups.get(name)
    if (group === undefined) return { version: nextOffset - 1, members: [], owners: [] }
    if (version >= group.state.version) return { changes: [] }
    if (version < group.recentFrom) return (group.snapshot ??= group.state.snapshot())
    return { changes: group.recent.filter(({ offset }) => offset > version) }
  }

  /**
   * The latest time up to `wallMs` with which a join drops no group that may still deliver. After a
   * clock jump, such a group would look abandoned, and its partitions would get second owners.
   */
  joinTime(wallMs: number, hasExpired: (member: GroupMember) => boolean): number {
    let latestMs = wallMs
    for (const { timeMs, state } of this.groups.values()) {
      if (latestMs - timeMs < ABANDONED_GROUP_MS || [...state.members.values()].every(hasExpired))
        continue
      latestMs = timeMs + ABANDONED_GROUP_MS - 1
    }
    return latestMs
  }

  apply(entry: Entry): EastGuardError | undefined {
    const record = decodeRecord(entry.batch)
    if (record instanceof EastGuardError) return record
    const { group, timeMs, message, user } = record
    return this.applyMessage(group, entry.baseOffset, timeMs, message, user)
  }

  applyMessage(
    name: string,
    offset: number,
    timeMs: number,
    message: GroupMessage,
    user?: string,
  ): EastGuardError | undefined {
    if (message.kind === 'join') this.dropAbandoned(timeMs)
    const group = this.groups.get(name) ?? {
      state: new GroupState(),
      timeMs,
      bytes: 0,
      recent: [],
      recentFrom: offset,
    }
    const refusal = group.state.refusal(message) ?? this.sizeRefusal(name, group, message, user)
    if (refusal !== undefined) return refusal
    this.drop(name)
    group.timeMs = timeMs
    group.snapshot = undefined
    const change = group.state.apply(offset, timeMs, message)
    if (change !== undefined) {
      group.bytes = groupBytes(name, group.state)
      remember(group, change)
    }
    if (group.state.members.size > 0) {
      this.add(name, group)
      this.shares.set(name, user, group.bytes)
    } else this.shares.delete(name)
    return undefined
  }

  digest(): number {
    let hash = this.shares.hash
    for (const { state } of this.groups.values()) {
      hash = Math.imul(hash ^ state.version, 0x01000193) ^ state.owners.size
      for (const member of state.members.values())
        hash = Math.imul(hash ^ member.heartbeatOffset, 0x01000193)
    }
    return hash >>> 0
  }

  *encode(w: ByteWriter, version: number): Steps<void> {
    const writeUser = this.shares.encoder(w, version)
    w.u32(this.groups.size)
    // Iterate over a copy: messages applied between steps move their group to the end.
    for (const [name, { timeMs, state }] of Array.from(this.groups)) {
      const before = w.size
      GROUP_SNAPSHOT.write(w.text(name).i64(timeMs), state.snapshot())
      writeUser(name)
      if (endsStep(before, w.size)) yield
    }
  }

  static *decode(r: ByteReader, version: number): Steps<GroupTable> {
    const table = new GroupTable()
    const readUser = table.shares.decoder(r, version)
    for (let left = r.u32(); left > 0; left--) {
      const before = r.at
      const [name, timeMs, state] = [r.text(), r.i64(), new GroupState(GROUP_SNAPSHOT.read(r))]
      const bytes = groupBytes(name, state)
      table.add(name, { state, timeMs, bytes, recent: [], recentFrom: state.version })
      readUser(name, bytes)
      if (endsStep(before, r.at)) yield
    }
    return table
  }

  private add(name: string, group: Group): void {
    this.groups.set(name, group)
    this.bytes += group.bytes
  }

  private drop(name: string): void {
    this.bytes -= this.groups.get(name)?.bytes ?? 0
    this.groups.delete(name)
  }

  private dropAbandoned(nowMs: number): void {
    for (const [name, { timeMs }] of this.groups) {
      if (nowMs - timeMs < ABANDONED_GROUP_MS) return
      this.drop(name)
      this.shares.delete(name)
    }
  }

  private sizeRefusal(
    name: string,
    group: Group,
    message: GroupMessage,
    user: string | undefined,
  ): EastGuardError | undefined {
    const added = message.kind === 'release' ? 0 : messageBytes(message)
    if (added === 0) return undefined
    if (group.bytes + added > GROUP_BYTES_MAX)
      return new EastGuardError(
        'GROUP_FULL',
        `the membership of a group may take at most ${GROUP_BYTES_MAX} bytes`,
      )
    const limit = group.bytes === 0 ? ADMISSION_BYTES_MAX : SECTION_BYTES_MAX
    const free = limit - this.bytes
    if (added > free) {
      return new EastGuardError(
        'GROUP_FULL',
        "the group's partition of the assignments topic is full",
        {
          hint: 'close unused consumers, or use another group name',
        },
      )
    }
    // Only a small user may grow into the space that new groups cannot use, or one user could take
    // the partition past the point where they are admitted.
    const shared = Math.max(ADMISSION_BYTES_MAX - this.bytes, free / 4)
    const growth = { group: name, before: group.bytes, after: group.bytes + added, free: shared }
    const refusal = this.shares.refusal(user, growth)
    if (refusal === undefined) return undefined
    return new EastGuardError('GROUP_FULL', refusal, { hint: "close the user's unused consumers" })
  }
}

export const GROUPS_SECTION: SectionType<GroupTable> = {
  id: 2,
  levels: SHARE_LEVELS,
  create: () => new GroupTable(),
  decode: (r, version) => GroupTable.decode(r, version),
}

function decodeRecord(
  batch: Uint8Array,
):
  | { group: string; timeMs: number; message: GroupMessage; user: string | undefined }
  | EastGuardError {
  try {
    const record = new RecordReader(batch).next()
    if (record === undefined || record.key === null || record.value === null)
      throw new RangeError('it has no key or no value')
    const group = fromUtf8(record.key)
    checkGroupName(group)
    const r = new ByteReader(record.value)
    const message = GROUP_MESSAGE.read(r)
    r.done()
    return { group, timeMs: record.timestamp, message, user: userOf(record) }
  } catch (cause) {
    return new EastGuardError('DECODE_FAILED', `invalid group message: ${messageOf(cause)}`, {
      cause,
    })
  }
}

/** Keeps recent changes while they are smaller than a snapshot. */
function remember(group: Group, change: GroupChange): void {
  const { recent } = group
  recent.push(change)
  let bytes = recent.reduce((sum, { message }) => sum + messageBytes(message), 0)
  while (recent.length > RECENT_CHANGES_MAX || bytes > group.bytes) {
    const { offset, message } = recent.shift() as GroupChange
    bytes -= messageBytes(message)
    group.recentFrom = offset
  }
}

/** A step covers 64 KiB. */
function endsStep(before: number, after: number): boolean {
  return before >>> 16 !== after >>> 16
}

function messageBytes(message: GroupMessage): number {
  if (message.kind === 'join') return profileBytes(message.profile) + topicsBytes(message.topics)
  if (message.kind === 'subscribe') return topicsBytes(message.topics)
  return 'partitions' in message ? OWNER_BYTES * message.partitions.length : 0
}

function groupBytes(name: string, { members, owners }: GroupState): number {
  let bytes = 26 + 3 * name.length + OWNER_BYTES * owners.size
  for (const { profile, topics } of members.values())
    bytes += profileBytes(profile) + topicsBytes(topics)
  return bytes
}

/** An upper bound: a character takes at most three bytes. */
function profileBytes({ consumerId, instanceId, clientName }: MemberProfile): number {
  return 39 + 3 * (consumerId.length + instanceId.length + clientName.length)
}

function topicsBytes(topics: readonly SubscribedTopic[]): number {
  return topics.reduce((sum, { name }) => sum + 22 + name.length, 0)
}
