// Decides what a command does to its group, without changing anything.

import { EMPTY } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { groupActive, unknownGroup } from '../../model/group/errors.ts'
import {
  type AdvanceRequest,
  type ClaimRequest,
  type CommitRequest,
  NO_OFFSET,
  type OffsetCommit,
  type ResetRequest,
  type SaveGroupRequest,
  type StoredGroup,
  type TopicPartition,
} from '../../model/group/offsets.ts'
import type { GroupKind } from '../../model/group/summary.ts'
import type { TopicId } from '../../model/ids.ts'
import type { OffsetCommand } from './commands.ts'

const UNCLAIMED = -1

export interface Position extends OffsetCommit {
  /** The highest epoch that a native member has claimed or committed with. */
  readonly epoch: number
  /** Since when no member of the running group has subscribed to the topic. Any write clears it. */
  readonly droppedAtMs?: number
}

export interface GroupState {
  readonly header: StoredGroup
  /** By `positionKey`. */
  readonly positions: ReadonlyMap<string, Position>
  /** Wall time of the last accepted command. */
  readonly activeAtMs: number
  /** A coordinator has seen the group stay empty for the whole retention. Any write clears it. */
  readonly isIdle?: boolean
}

/** The commands that write to a group. The others change only the progress table or `isIdle`. */
export type GroupCommand = Exclude<
  OffsetCommand,
  { type: 'request' | 'discardProgress' | 'markIdle' }
>

export interface Change {
  readonly header: StoredGroup
  readonly put?: readonly Position[]
  readonly remove?: readonly TopicPartition[]
}

/** Uses the topic id, so that a recreated topic has no offsets. */
export function positionKey({ topicId, partition }: TopicPartition): string {
  return `${topicId}/${partition}`
}

export function positionOf(state: GroupState | undefined, at: TopicPartition): Position {
  const { topicId, partition } = at
  const found = state?.positions.get(positionKey(at))
  return found ?? { topicId, partition, offset: NO_OFFSET, metadata: '', epoch: UNCLAIMED }
}

/** The remedy is in the message too, because Kafka's responses have no hint. */
export function otherKindActive(group: string, others: 'Kafka' | 'SDK'): EastGuardError {
  const message = `group '${group}' has ${others} members, and SDK and Kafka members cannot run together; stop the ${others} members first`
  return new EastGuardError('GROUP_ACTIVE', message, {
    hint: `stop the group's ${others} members first; once they have left, this consumer continues at their offsets`,
  })
}

/**
 * Throws the reason for a rejection. `serial` is positive and grows with each record, so versions
 * and incarnations taken from it are not reused after a group is deleted.
 */
export function decide(
  state: GroupState | undefined,
  command: GroupCommand,
  serial: number,
  timeMs: number,
): Change | 'delete' {
  const { group } = command
  if ('version' in command && command.version !== (state?.header.version ?? 0)) {
    throw command.type === 'save' ? stale(group, 'its state has changed') : groupActive(group)
  }
  if (command.type === 'claim' || command.type === 'claimProgress')
    return claim(state, command, serial)
  if (command.type === 'commit' || command.type === 'commitProgress') return commit(state, command)
  if (command.type === 'advance') return advance(state, command, serial)
  if (command.type === 'save') return save(state, command, serial)
  if (command.type === 'restore' || command.type === 'restoreProgress')
    return restore(state, command, serial)
  if (command.type === 'put') {
    const header = state?.header ?? newHeader(group, 'kafka', serial)
    if (header.kind === 'cursor') throw groupActive(group)
    return { header, put: command.offsets.map((next) => ({ epoch: UNCLAIMED, ...next })) }
  }
  if (command.type === 'reset') {
    const header = state?.header ?? newHeader(group, command.kind, serial)
    // The old leader epoch must go: with the new offset, it could look like a truncated log.
    const put = command.offsets.map((next) => ({ epoch: positionOf(state, next).epoch, ...next }))
    return { header: { ...header, incarnation: serial }, put }
  }
  if (state === undefined) throw unknownGroup(group)
  return command.type === 'drop' ? drop(state, command.topicIds, timeMs) : maintain(state, command)
}

function drop({ header, positions }: GroupState, ids: readonly TopicId[], timeMs: number): Change {
  const dropped = new Set(ids)
  const put = [...positions.values()].flatMap((position) => {
    const isDropped = dropped.has(position.topicId)
    if (isDropped === (position.droppedAtMs !== undefined)) return []
    return isDropped ? { droppedAtMs: timeMs, ...position } : inUse(position)
  })
  return { header, put }
}

function inUse(position: Position): Position {
  if (position.droppedAtMs === undefined) return position
  const { droppedAtMs: _droppedAtMs, ...others } = position
  return others
}

function maintain({ header, activeAtMs }: GroupState, command: OffsetCommand): Change | 'delete' {
  if (command.type === 'touch') return { header }
  if (command.type === 'remove') return { header, remove: command.partitions }
  if (command.type === 'expire' && command.activeAtMs !== activeAtMs)
    throw groupActive(header.group)
  return 'delete'
}

function claim(state: GroupState | undefined, request: ClaimRequest, serial: number): Change {
  const header = headerAs('native', state, request.group, serial)
  const put = request.partitions.map((next) => {
    const current = positionOf(state, next)
    checkEpoch(request.group, next, current.epoch)
    return { ...inUse(current), epoch: next.epoch }
  })
  return { header: { ...header, version: serial }, put }
}

function commit(state: GroupState | undefined, request: CommitRequest): Change {
  const { group, incarnation, rewind } = request
  if (state === undefined || state.header.incarnation !== incarnation) {
    throw stale(group, 'the group was reset, deleted or taken over by another kind of consumer')
  }
  const { header } = state
  const isKafka = header.kind === 'kafka'
  const put = request.offsets.map((next) => {
    const current = positionOf(state, next)
    if (!isKafka && current.epoch === UNCLAIMED) {
      const message = `no member of group '${group}' has claimed partition ${next.partition}`
      throw new EastGuardError('PARTITION_NOT_OWNED', message)
    }
    checkEpoch(group, next, isKafka ? header.generation : current.epoch)
    const kept = rewind || next.offset >= current.offset ? next : inUse(current)
    return { ...kept, epoch: isKafka ? current.epoch : next.epoch }
  })
  return { header, put }
}

function restore(state: GroupState | undefined, request: ResetRequest, serial: number): Change {
  const put = request.offsets
    .filter((next) => state?.positions.has(positionKey(next)) !== true)
    .map((next) => ({ epoch: UNCLAIMED, ...next }))
  return { header: state?.header ?? newHeader(request.group, request.kind, serial), put }
}

function advance(state: GroupState | undefined, request: AdvanceRequest, serial: number): Change {
  const { group, expected, offset, metadata } = request
  const header = headerAs('cursor', state, group, serial)
  const current = positionOf(state, request)
  if (current.offset !== expected) throw stale(group, `the cursor is at ${current.offset}`)
  return { header, put: [{ ...current, offset, metadata }] }
}

function save(state: GroupState | undefined, request: SaveGroupRequest, serial: number): Change {
  const { group, generation, members, record } = request
  const header = headerAs('kafka', state, group, serial)
  return { header: { ...header, version: serial, generation, members, record } }
}

/** A group without members may switch between native and Kafka, and keeps its offsets. */
function headerAs(
  kind: GroupKind,
  state: GroupState | undefined,
  group: string,
  serial: number,
): StoredGroup {
  if (state === undefined) return newHeader(group, kind, serial)
  const { header } = state
  if (header.kind === kind) return header
  if (header.kind === 'cursor' || kind === 'cursor') {
    throw new EastGuardError('GROUP_ACTIVE', `'${group}' is in use as a ${header.kind} group`, {
      hint: 'use another group name',
    })
  }
  if (header.members.length > 0) throw otherKindActive(group, 'Kafka')
  return newHeader(group, kind, serial)
}

function newHeader(group: string, kind: GroupKind, incarnation: number): StoredGroup {
  return { group, kind, incarnation, version: 0, generation: 0, members: [], record: EMPTY }
}

function checkEpoch(
  group: string,
  { topicId, partition, epoch }: ClaimRequest['partitions'][number],
  current: number,
): void {
  if (epoch >= current) return
  const reason = `partition ${partition} is at epoch ${current}, not ${epoch}`
  throw stale(group, reason, { topicId, partition })
}

function stale(
  group: string,
  reason: string,
  detail: Record<string, unknown> = {},
): EastGuardError {
  const message = `group '${group}' rejected an outdated request: ${reason}`
  return new EastGuardError('STALE_EPOCH', message, { detail })
}
