// The groups of one offsets partition, as a range state section. Version 1:
//
//   u32 groups, then each: group header, i64 last active time, list { offset, i64 epoch }
//
// Version 2 adds each group's user: see model/group/shares.ts. It may also set the top bit of a
// position's partition, and then follows the position with an i32 leader epoch. The offsets of open
// transactions follow the last group.
//
// Version 3 has the progress table between the last group and those offsets. In version 4, that
// table may hold progress of format 2.
//
// Version 5 may set the second bit of a position's partition, and then ends the position with the
// i64 time at which the group dropped its topic. It sets the top bit of an idle group's position count.

import { assert } from '../../base/assert.ts'
import { EMPTY } from '../../base/bytes.ts'
import { xxh32 } from '../../base/checksum.ts'
import { type ByteReader, ByteWriter, Truncated } from '../../base/cursor.ts'
import { EastGuardError } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import type { Steps } from '../../base/steps.ts'
import { RecordReader } from '../../model/batch/decode.ts'
import { isTransactional, producerId } from '../../model/batch/header.ts'
import {
  FEATURE_LEVEL_2,
  FEATURE_LEVEL_4,
  FEATURE_LEVEL_5,
  FEATURE_LEVEL_6,
} from '../../model/cluster/versions.ts'
import { groupActive, unknownGroup } from '../../model/group/errors.ts'
import {
  GROUP_BYTES_MAX,
  NO_LEADER_EPOCH,
  OFFSET_COMMIT,
  STORED_GROUP,
  type StoredGroup,
  type TopicPartition,
  withLeaderEpoch,
} from '../../model/group/offsets.ts'
import { SHARE_LEVELS, Shares, userOf } from '../../model/group/shares.ts'
import type { Entry } from '../../model/segment/entry.ts'
import {
  SECTION_BYTES_MAX,
  type SectionType,
  type StateSection,
} from '../../model/segment/state-section.ts'
import { decodeMarker, isMarker } from '../../model/transaction/marker.ts'
import { decodeCommand, levelOfCommand, type OffsetCommand } from './commands.ts'
import { type PendingOffset, PendingOffsets } from './pending-offsets.ts'
import { ProgressTable } from './progress-table.ts'
import {
  type Change,
  decide,
  type GroupCommand,
  type GroupState,
  type Position,
  positionKey,
  positionOf,
} from './rules.ts'

/** The last active time and the position count. */
const GROUP_FIXED_BYTES = 12
const HEADER = s.struct(STORED_GROUP)
const PLAIN_POSITION = s.struct({ ...OFFSET_COMMIT, epoch: s.i64 })
const HAS_LEADER_EPOCH = 2 ** 31
const IS_DROPPED = 2 ** 30
const IS_IDLE = 2 ** 31
const POSITION: s.Schema<Position> = {
  ...PLAIN_POSITION,
  write(w, position) {
    const { partition, leaderEpoch, droppedAtMs } = position
    const flags =
      (leaderEpoch === undefined ? 0 : HAS_LEADER_EPOCH) +
      (droppedAtMs === undefined ? 0 : IS_DROPPED)
    if (flags === 0) return PLAIN_POSITION.write(w, position)
    PLAIN_POSITION.write(w, { ...position, partition: partition + flags })
    if (leaderEpoch !== undefined) w.i32(leaderEpoch)
    if (droppedAtMs !== undefined) w.i64(droppedAtMs)
  },
  read(r) {
    const position = PLAIN_POSITION.read(r)
    if (position.partition < IS_DROPPED) return position
    return {
      ...(position.partition >= HAS_LEADER_EPOCH && { leaderEpoch: r.i32() }),
      ...(position.partition % HAS_LEADER_EPOCH >= IS_DROPPED && { droppedAtMs: r.i64() }),
      ...position,
      partition: position.partition % IS_DROPPED,
    }
  },
}
const POSITIONS_PER_STEP = 1000

/** The encoded size and hash of a group, as sums over its header and positions. */
interface Totals {
  bytes: number
  hash: number
}

/**
 * The space to reserve for pending offsets. `group` is what they will add to their group at the
 * commit, and `partition` is what they occupy in the offsets partition until then.
 */
interface Room {
  readonly group: number
  readonly partition: number
}
const NO_ROOM: Room = { group: 0, partition: 0 }

interface Group extends GroupState, Totals {
  readonly positions: Map<string, Position>
}

export class OffsetStore implements StateSection {
  /**
   * The encoded size of the groups, to which the size limits apply. It excludes the names of their
   * users.
   */
  private bytes = 4
  /** How many positions have a leader epoch. */
  private leaderEpochs = 0
  /** How many belong to a dropped topic. */
  private dropped = 0
  private idleGroups = 0
  private readonly byName = new Map<string, Group>()
  private readonly shares = new Shares()
  private readonly pending = new PendingOffsets()
  readonly progress: ProgressTable = new ProgressTable(this.shares)

  get encodedBytes(): number {
    const users = this.shares.encodedBytes(this.byName.size)
    const least = this.level >= FEATURE_LEVEL_2 ? 4 * this.byName.size : 0
    const progress = Math.max(this.progress.encodedBytes, this.level >= FEATURE_LEVEL_6 ? 4 : 0)
    return this.bytes + this.pending.bytes + progress + Math.max(users, least)
  }

  get level(): number {
    if (this.dropped + this.idleGroups > 0) return FEATURE_LEVEL_6
    if (this.progress.hasDetails) return FEATURE_LEVEL_5
    if (!this.progress.isEmpty) return FEATURE_LEVEL_4
    return this.leaderEpochs + this.pending.bytes === 0 ? this.shares.level : FEATURE_LEVEL_2
  }

  /** The user that last wrote to the group, if that was recorded. */
  userOf(group: string): string | undefined {
    return this.shares.userOf(group)
  }

  /**
   * Those of the user's `idle` groups whose removal helps, if its next groups may soon be refused,
   * or their progress.
   */
  crowding(user: string | undefined, idle: readonly string[]): readonly string[] {
    const used = this.bytes + this.pending.bytes
    if (this.shares.isCrowded(user, used, SECTION_BYTES_MAX)) return idle
    return this.progress.crowding(user, idle)
  }

  get groups(): ReadonlyMap<string, GroupState> {
    return this.byName
  }

  /** The partitions whose offsets an open transaction may still change. */
  unstable(group: string): TopicPartition[] {
    return Array.from(this.pending.of(group), ({ topicId, partition }) => ({ topicId, partition }))
  }

  apply({ batch, baseOffset }: Entry): EastGuardError | undefined {
    if (isMarker(batch)) return this.endTransaction(batch)
    const serial = baseOffset + 1
    try {
      const record = new RecordReader(batch).next()
      const { command, timeMs } = decodeCommand(record?.value ?? EMPTY)
      const group = this.byName.get(command.group)
      if (command.type === 'markIdle') return this.markIdle(command.group, command.activeAtMs)
      if (command.type === 'request' || command.type === 'discardProgress')
        return this.changeProgress(command, serial)
      const change = decide(group, command, serial, timeMs)
      const isClaim = command.type === 'claim' || command.type === 'claimProgress'
      const rewind = 'rewind' in command ? command.rewind : !isClaim && command.type !== 'drop'
      if (change === 'delete') {
        assert(group !== undefined, 'only an existing group is deleted')
        this.bytes -= group.bytes
        if (group.isIdle) this.idleGroups--
        for (const position of group.positions.values()) this.countOptions(position, -1)
        this.byName.delete(command.group)
        this.shares.delete(command.group)
        this.progress.discard(command.group)
        this.pending.discard(command.group, serial)
      } else if (isTransactional(batch)) {
        const common = { group: command.group, producerId: producerId(batch), rewind, serial }
        const offsets = (change.put ?? []).map((put) => ({
          leaderEpoch: undefined,
          ...put,
          ...common,
        }))
        this.stage(change.header, offsets, timeMs, userOf(record))
      } else {
        this.update(change, timeMs, userOf(record))
        this.updateProgress(command, change)
        // As in Kafka, the later record wins, so this one overrides the offsets that open
        // transactions wrote earlier.
        if (rewind) this.pending.discard(command.group, serial, change.put ?? change.remove ?? [])
      }
      this.countShare(command.group)
      return undefined
    } catch (error) {
      if (error instanceof EastGuardError) return error
      if (!(error instanceof Truncated)) throw error
      return new EastGuardError('MALFORMED_REQUEST', `invalid offsets record: ${error.message}`)
    }
  }

  private markIdle(name: string, activeAtMs: number): undefined {
    const group = this.byName.get(name)
    if (group === undefined) throw unknownGroup(name)
    if (group.activeAtMs !== activeAtMs) throw groupActive(name)
    if (!group.isIdle) this.idleGroups++
    this.byName.set(name, { isIdle: true, ...group })
  }

  private changeProgress(
    command: Extract<OffsetCommand, { type: 'request' | 'discardProgress' }>,
    serial: number,
  ): undefined {
    const group = this.byName.get(command.group)
    if (command.type === 'discardProgress') this.progress.discard(command.group, command.partitions)
    else if (group === undefined) throw unknownGroup(command.group)
    else this.progress.addRequest(command, positionOf(group, command).offset, serial)
  }

  /**
   * Stores or discards the progress of the partitions that the command has changed. Call it after
   * `update`. Only a claim and a drop set a position and keep its progress.
   */
  private updateProgress(command: GroupCommand, { header, put = [], remove }: Change): void {
    const { group, kind } = header
    if (kind !== 'native') return this.progress.discard(group)
    if (command.type === 'claim' || command.type === 'drop') return
    if (command.type === 'claimProgress') return this.progress.claim(group, command.partitions)
    if (!('progress' in command)) return this.progress.discard(group, remove ?? put)
    const partitions = this.byName.get(group)?.positions.size ?? 1
    const offsets = new Map(put.map((position) => [positionKey(position), position.offset]))
    for (const [i, next] of command.offsets.entries()) {
      if (offsets.get(positionKey(next)) !== next.offset) continue
      const bytes = next.offset < 0 ? undefined : command.progress[i]
      const isAccepted = this.progress.put(group, next, bytes ?? EMPTY, partitions)
      // If the new progress is refused, the old one stays, which at worst repeats records. After a
      // rewind it could skip records, so it is discarded.
      if (!isAccepted && 'rewind' in command && command.rewind) this.progress.discard(group, [next])
    }
  }

  /**
   * Keeps a transaction's offsets as pending. Their space is reserved now, because the commit
   * marker cannot be refused.
   */
  private stage(
    header: StoredGroup,
    offsets: readonly PendingOffset[],
    timeMs: number,
    user: string | undefined,
  ): void {
    const positions = this.byName.get(header.group)?.positions
    const reserved = { group: this.pending.bytesIn(header.group), partition: 0 }
    for (const offset of offsets) {
      const bytes = PendingOffsets.bytesOf(offset)
      reserved.partition += bytes
      if (positions?.get(positionKey(offset))?.metadata.length !== offset.metadata.length)
        reserved.group += bytes
    }
    this.update({ header }, timeMs, user, reserved)
    for (const offset of offsets) this.pending.add(offset)
  }

  private endTransaction(marker: Uint8Array): undefined {
    const taken = this.pending.take(producerId(marker))
    const { commit } = decodeMarker(marker)
    for (const [name, offsets] of taken) {
      const group = this.byName.get(name)
      if (group === undefined) continue
      const put = (commit ? offsets : []).flatMap((pending) => {
        const { topicId, partition, offset, metadata, leaderEpoch = NO_LEADER_EPOCH } = pending
        const current = positionOf(group, pending)
        if (!pending.rewind && offset < current.offset) return []
        this.pending.discard(name, pending.serial, [pending])
        const epoch = Math.max(current.epoch, pending.epoch)
        return withLeaderEpoch({ topicId, partition, offset, metadata, epoch }, leaderEpoch)
      })
      this.update({ header: group.header, put }, group.activeAtMs, undefined, 'reserved')
      if (commit) this.progress.discard(name, offsets)
      this.countShare(name)
    }
  }

  /** Pending offsets count towards the share of their group's user. */
  private countShare(name: string): void {
    const group = this.byName.get(name)
    if (group) this.shares.set(name, undefined, group.bytes + this.pending.bytesIn(name))
  }

  /** Throws OFFSETS_TOO_LARGE before changing anything, unless the room is already `reserved`. */
  private update(
    { header, put = [], remove = [] }: Change,
    activeAtMs: number,
    user: string | undefined,
    extra: Room | 'reserved' = NO_ROOM,
  ): void {
    const old = this.byName.get(header.group)
    const {
      bytes = GROUP_FIXED_BYTES,
      hash = 0,
      positions = new Map<string, Position>(),
    } = old ?? {}
    const group: Group = { header, positions, activeAtMs, bytes, hash }
    const changes = new Map<string, Position | undefined>()
    for (const position of put) changes.set(positionKey(position), position)
    for (const partition of remove) changes.set(positionKey(partition), undefined)
    recount(group, HEADER, old?.header, header)
    for (const [key, next] of changes) recount(group, POSITION, positions.get(key), next)
    const before = old?.bytes ?? 0
    const total = this.bytes + group.bytes - before
    assert(group.bytes > GROUP_FIXED_BYTES, 'the size of a group includes its header')
    assert(total > group.bytes, 'the size of an offsets partition includes each of its groups')
    if (extra !== 'reserved') this.checkRoom(header.group, user, before, group.bytes, extra)
    for (const [key, next] of changes) {
      this.countOptions(positions.get(key), -1)
      this.countOptions(next, 1)
      if (next === undefined) positions.delete(key)
      else positions.set(key, next)
    }
    this.bytes = total
    if (old?.isIdle) this.idleGroups--
    this.shares.set(header.group, user, group.bytes)
    this.progress.countShare(header.group)
    this.byName.set(header.group, group)
  }

  private checkRoom(
    group: string,
    user: string | undefined,
    before: number,
    bytes: number,
    extra: Room,
  ): void {
    if (bytes <= before && extra.partition === 0) return
    const used = this.bytes + this.pending.bytes
    const total = used + bytes - before + extra.partition
    checkSize(`group '${group}'`, bytes + extra.group, GROUP_BYTES_MAX)
    if (total > SECTION_BYTES_MAX)
      throw lacksRoom(
        `the offsets partition of group '${group}' needs ${total} bytes; the limit is ${SECTION_BYTES_MAX}`,
      )
    const pending = this.pending.bytesIn(group)
    const after = bytes + pending + extra.partition
    const growth = { group, before: before + pending, after, free: SECTION_BYTES_MAX - used }
    const refusal = this.shares.refusal(user, growth)
    if (refusal !== undefined) throw lacksRoom(refusal)
  }

  private countOptions(position: Position | undefined, change: number): void {
    if (position?.leaderEpoch !== undefined) this.leaderEpochs += change
    if (position?.droppedAtMs !== undefined) this.dropped += change
    assert(this.dropped >= 0, 'a dropped position is counted before it is removed')
    assert(this.leaderEpochs >= 0, 'a leader epoch is counted before it is removed')
  }

  digest(): number {
    let digest = this.shares.hash ^ this.pending.hash ^ this.progress.hash
    for (const { hash, activeAtMs, isIdle } of this.byName.values()) {
      digest = Math.imul(digest ^ hash, 0x9e3779b1) ^ activeAtMs ^ (isIdle ? IS_IDLE : 0)
    }
    return digest
  }

  *encode(w: ByteWriter, version: number): Steps<void> {
    const writeUser = this.shares.encoder(w, version)
    let written = 0
    w.u32(this.byName.size)
    for (const { header, activeAtMs, positions, isIdle } of this.byName.values()) {
      HEADER.write(w, header)
      w.i64(activeAtMs).u32(positions.size + (isIdle ? IS_IDLE : 0))
      for (const position of positions.values()) {
        POSITION.write(w, position)
        if (++written % POSITIONS_PER_STEP === 0) yield
      }
      writeUser(header.group)
    }
    if (version > 2) yield* this.progress.encode(w)
    this.pending.encode(w)
  }

  static *decode(r: ByteReader, version: number): Steps<OffsetStore> {
    const store = new OffsetStore()
    const readUser = store.shares.decoder(r, version)
    let read = 0
    for (let groups = r.count(GROUP_FIXED_BYTES); groups > 0; groups--) {
      const header = HEADER.read(r)
      const positions = new Map<string, Position>()
      const group = { header, positions, activeAtMs: r.i64(), bytes: GROUP_FIXED_BYTES, hash: 0 }
      recount(group, HEADER, undefined, header)
      const count = r.u32()
      for (let left = count % IS_IDLE; left > 0; left--) {
        const position = POSITION.read(r)
        positions.set(positionKey(position), position)
        recount(group, POSITION, undefined, position)
        store.countOptions(position, 1)
        if (++read % POSITIONS_PER_STEP === 0) yield
      }
      store.byName.set(header.group, group)
      store.bytes += group.bytes
      if (count >= IS_IDLE) store.markIdle(header.group, group.activeAtMs)
      readUser(header.group, group.bytes)
    }
    if (version > 2) yield* store.progress.decode(r)
    if (version > 1) store.pending.decode(r)
    for (const name of store.pending.groups()) store.countShare(name)
    return store
  }
}

export const OFFSETS_SECTION: SectionType<OffsetStore> = {
  id: 1,
  levels: [...SHARE_LEVELS, FEATURE_LEVEL_4, FEATURE_LEVEL_5, FEATURE_LEVEL_6],
  levelOf: (batch) => levelOfCommand(new RecordReader(batch).next()?.value ?? EMPTY),
  create: () => new OffsetStore(),
  decode: (r, version) => OffsetStore.decode(r, version),
}

function lacksRoom(message: string): EastGuardError {
  return new EastGuardError('OFFSETS_TOO_LARGE', message, { detail: { lacksRoom: true } })
}

/** Whether a command was refused only because of the room that other groups take. */
export function isLackOfRoom(error: unknown): boolean {
  return error instanceof EastGuardError && error.detail['lacksRoom'] === true
}

export function checkSize(what: string, bytes: number, limit: number): void {
  if (bytes <= limit) return
  throw new EastGuardError(
    'OFFSETS_TOO_LARGE',
    `${what} needs ${bytes} bytes; the limit is ${limit}`,
  )
}

/** Updates the totals for the replacement of one value by another. */
function recount<T>(
  totals: Totals,
  schema: s.Schema<T>,
  before: T | undefined,
  after: T | undefined,
): void {
  if (before === after) return
  const add = (value: T, sign: number): void => {
    const w = new ByteWriter()
    schema.write(w, value)
    const bytes = w.finish()
    totals.bytes += sign * bytes.length
    totals.hash = (totals.hash + sign * xxh32(bytes)) | 0
  }
  if (before !== undefined) add(before, -1)
  if (after !== undefined) add(after, 1)
}
