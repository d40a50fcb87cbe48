// The undo window and the protection flag. An undo only cancels a removal that has not happened yet,
// so no log start offset ever falls.
//
//   DeleteTopic with a window ──> `deletion`: hidden from clients; nothing is removed
//   AlterTopic with a window  ──> `policyChange`: only what both policies would remove is removed
//
// EndRemoval ends either. A topic with both has its deletion ended first.

import { protectionFault } from '../../model/topic/change-faults.ts'
import { POLICY_TABLE, retentionLimits } from '../../model/topic/policy.ts'
import {
  type ExpiredRecords,
  higherLimit,
  keepingBoth,
  LIMIT_KEYS,
  NO_DEADLINE_MS,
  REMOVAL_KEYS,
  type RemovalRef,
  removesMore,
  valueOf,
  withOrderedLags,
} from '../../model/topic/removal.ts'
import {
  type StoredPolicy,
  withKafkaConfigs,
  withoutKafkaConfigs,
} from '../../model/topic/stored-policy.ts'
import type { CommandOf, Refusal, ResultOf, Step } from './commands.ts'
import { reserveEpochs } from './epoch-base.ts'
import { lastSegment, refuse } from './topic.ts'
import type { MetadataState, Topic, UndoWindow } from './types.ts'

export function pendingRemovalOf(topic: Topic): (RemovalRef & UndoWindow) | undefined {
  const { topicId, deletion, policyChange } = topic
  const window = deletion ?? policyChange
  if (window === undefined) return undefined
  const { sinceMs, deadlineMs } = window
  return { topicId, kind: deletion === undefined ? 'policy' : 'deletion', sinceMs, deadlineMs }
}

/** The topic as clients see it. */
export function unlessDeleted(topic: Topic | undefined): Topic | undefined {
  return topic?.deletion === undefined ? topic : undefined
}

/** The policy by which retention and compaction may remove records. */
export function policyInEffect({ policy, deletion, policyChange }: Topic): StoredPolicy {
  if (deletion !== undefined)
    return { ...policy, cleanupPolicy: 'delete', retentionMode: 'disabled' }
  if (policyChange?.isChangeBack) return keepingAll(policy)
  return policyChange === undefined ? policy : keepingBoth(policyChange.previous, policy)
}

function keepingAll(policy: StoredPolicy): StoredPolicy {
  return { ...policy, cleanupPolicy: 'delete', retentionMs: -1, retentionBytes: -1 }
}

/** The policy after an undo of the pending change, if there is one. */
export function undonePolicy({ policy, policyChange }: Topic): StoredPolicy {
  return policyChange === undefined
    ? policy
    : withOrderedLags(withKeysOf(policyChange.previous, REMOVAL_KEYS, policy))
}

/** Retention pauses for a pending removal, and catches up after an undo. */
export function expiredAfterUndo(topic: Topic, nowMs: number): ExpiredRecords | undefined {
  const { deletion, ...undeleted } = topic
  const policy = deletion === undefined ? undonePolicy(undeleted) : policyInEffect(undeleted)
  const { retentionMs } = retentionLimits(policy)
  if (retentionMs < 0) return undefined
  const beforeMs = Math.floor(nowMs - retentionMs)
  const hasOlder = topic.ranges.some(({ segments }) =>
    segments.some(({ openedAtMs }) => openedAtMs < beforeMs),
  )
  if (!hasOlder) return undefined
  return { beforeMs, isAll: deletion !== undefined && deletion.sinceMs < beforeMs }
}

/** For a backup, which cannot know whether a pending change is a mistake: it keeps what either policy would. */
export function savedPolicy(topic: Topic): StoredPolicy {
  const previous = undonePolicy(topic)
  const isChangeBack = topic.policyChange?.isChangeBack
  if (!isChangeBack && !removesMore(topic.policy, previous)) return previous
  const both = isChangeBack ? keepingAll(topic.policy) : keepingBoth(previous, topic.policy)
  return withKeysOf(withoutKafkaConfigs(both), REMOVAL_KEYS, both)
}

/** Copies the keys, and the texts that Kafka clients have set for them. */
function withKeysOf(
  source: StoredPolicy,
  keys: readonly (typeof REMOVAL_KEYS)[number][],
  policy: StoredPolicy,
): StoredPolicy {
  const isCopied = ([key]: readonly [string, unknown]): boolean => keys.some((each) => each === key)
  const values = [
    ...Object.entries(policy).filter((entry) => !isCopied(entry)),
    ...Object.entries(source).filter(isCopied),
  ]
  const rows = keys.map((key) => POLICY_TABLE[key])
  const names: readonly string[] = rows.flatMap((row) => ('kafka' in row ? row.kafka : []))
  const texts = Object.entries(source.kafkaConfigs ?? {}).filter(([name]) => names.includes(name))
  return withKafkaConfigs(
    Object.fromEntries(values) as StoredPolicy,
    names,
    Object.fromEntries(texts),
  )
}

/**
 * Gives the topic a new policy. A further change that removes more starts the window again, and one
 * undo reverts both. A change back ends the pending removal, and can begin one of its own.
 */
export function withPolicy(
  { policyChange: pending, ...topic }: Topic,
  policy: StoredPolicy,
  offered: UndoWindow | undefined,
): Topic {
  const before = topic.policy
  const changed = { ...topic, version: topic.version + 1, policy }
  const renewed = offered !== undefined && removesMore(before, policy) ? offered : undefined
  const isChangeBack = pending !== undefined
  const alone = renewed
    ? { ...changed, policyChange: { ...renewed, previous: before, isChangeBack } }
    : changed
  if (pending === undefined) return alone
  // An undo must not lower a limit that has since been raised above its previous value.
  const raised = LIMIT_KEYS.filter((key) => {
    const value = valueOf(policy, key)
    return (
      value !== valueOf(before, key) && value === higherLimit(value, valueOf(pending.previous, key))
    )
  })
  const previous = withKeysOf(policy, raised, pending.previous)
  if (!removesMore(previous, policy) && (renewed || !pending.isChangeBack)) return alone
  return {
    ...changed,
    policyChange: { ...pending, ...later(pending, renewed ?? pending), previous },
  }
}

function later(a: UndoWindow, b: UndoWindow): UndoWindow {
  return a.deadlineMs > b.deadlineMs ? a : b
}

export function endRemoval(
  state: MetadataState,
  topic: Topic,
  { removal, deadlineMs, outcome }: CommandOf<'EndRemoval'>,
): Step<ResultOf<'EndRemoval'>> {
  const pending = pendingRemovalOf(topic)
  if (pending?.kind !== removal || pending.deadlineMs !== deadlineMs)
    return { result: noPendingRemoval(topic.name) }
  const result = { ok: true, answer: {} } as const
  if (removal === 'deletion') {
    if (outcome === 'undo') return { result, topic: undeleted(topic, topic.deletion as UndoWindow) }
    reserveEpochs(state, topic)
    return { result, deleted: topic.topicId }
  }
  const policy = outcome === 'undo' ? undonePolicy(topic) : topic.policy
  const fault =
    outcome === 'purge' ? protectionFault(topic, 'a purge') : removalFault(topic, policy)
  if (fault !== undefined) return { result: fault }
  const { policyChange: change, ...rest } = topic
  const ended = { ...rest, version: topic.version + 1, policy }
  if (outcome !== 'undo' || !change?.isChangeBack) return { result, topic: ended }
  // Either change may have been the mistake, so only a purge applies the restored policy. The
  // deadline always differs, so that a retry of this undo is refused.
  const policyChange = {
    ...change,
    deadlineMs: Math.max(NO_DEADLINE_MS, deadlineMs + 1),
    previous: topic.policy,
  }
  return { result, topic: { ...ended, policyChange } }
}

/** For a topic whose latest changes may be lost, and with them an undo. */
export function withoutDeadlines(topic: Topic): Topic {
  const { deletion, policyChange } = topic
  return {
    ...topic,
    ...(deletion && { deletion: { ...deletion, deadlineMs: NO_DEADLINE_MS } }),
    ...(policyChange && { policyChange: { ...policyChange, deadlineMs: NO_DEADLINE_MS } }),
  }
}

/** A change of policy could not be undone during the deletion, so it takes over that deadline. */
function undeleted({ deletion: _ended, ...topic }: Topic, window: UndoWindow): Topic {
  const { policyChange, active, version } = topic
  return {
    ...topic,
    ...(policyChange && { policyChange: { ...policyChange, ...later(policyChange, window) } }),
    version: version + 1,
    segmentsAtUndo: active
      .map(lastSegment)
      .flatMap(({ segment, firstOffsets }) => firstOffsets.map(() => segment)),
  }
}

export function noPendingRemoval(name: string): Refusal {
  const message = `the topic '${name}' has no such pending removal; it may have been undone or purged, or have reached its deadline`
  return refuse('NO_PENDING_REMOVAL', message, { name })
}

/** Refuses to use the topic, or with TOPIC_DELETED its name, if it is deleted. */
export function deletionFault(
  topic: Topic | undefined,
  code: 'UNKNOWN_TOPIC' | 'TOPIC_DELETED' = 'UNKNOWN_TOPIC',
): Refusal | undefined {
  if (topic?.deletion === undefined) return undefined
  const { name } = topic
  // The remedies are in the message, because Kafka clients get no hint.
  const message = `the topic '${name}' was deleted, and is kept until its undo window ends; 'eg-cli undo ${name}' brings it back, and 'eg-cli purge ${name}' removes it now and frees its name`
  return refuse(code, message, { name })
}

/** Refuses to protect a topic that would still lose records at the deadline of an earlier change. */
export function lateProtectionFault(before: Topic, after: Topic): Refusal | undefined {
  const isEnabled = before.policy.protection !== 'enabled' && after.policy.protection === 'enabled'
  if (!isEnabled || !before.policyChange || !after.policyChange) return undefined
  if (removesMore(before.policy, after.policy)) return undefined
  const { name } = before
  const message = `the topic '${name}' has a pending change of policy, which protection would not stop; undo or purge it first. 'eg-cli list-removals ${name}' shows what an undo restores`
  return refuse('INVALID_POLICY', message, { name })
}

/** Refuses a policy that removes more, if the topic is deleted or protected. */
export function removalFault(topic: Topic, policy: StoredPolicy): Refusal | undefined {
  if (!removesMore(topic.policy, policy)) return undefined
  return (
    deletionFault(topic) ?? protectionFault(topic, 'a lower retention or another cleanup policy')
  )
}
