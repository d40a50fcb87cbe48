// Topic commands: create, delete, alter and add partitions.
//
// Added partitions form new ranges. Widening the last range would require a roll, which can fail,
// because a segment covers a fixed set of partitions.

import { EastGuardError } from '../../base/errors.ts'
import { addedRangeWidths } from '../../model/topic/added-partitions.ts'
import { fixedKeyFault, protectedFault, protectionFault } from '../../model/topic/change-faults.ts'
import { isInternalTopic, topicNameFault } from '../../model/topic/name.ts'
import {
  PARTITIONS_MAX,
  POLICY_TABLE,
  scaledRetentionBytes,
  type TopicPolicy,
} from '../../model/topic/policy.ts'
import { checkPolicy } from '../../model/topic/policy-check.ts'
import { POLICY_KEYS, policyTexts } from '../../model/topic/policy-keys.ts'
import {
  alteredPolicy,
  isSamePolicy,
  type StoredPolicy,
  withKafkaConfigs,
  withoutKafkaConfigs,
} from '../../model/topic/stored-policy.ts'
import type { CommandOf, Refusal, ResultOf, Step } from './commands.ts'
import { reserveEpochs, withEpochBase } from './epoch-base.ts'
import { requireTiles } from './invariants.ts'
import { activeOf } from './lookup.ts'
import { deletionFault, lateProtectionFault, removalFault, withPolicy } from './pending-removals.ts'
import { reservationFault } from './reservations.ts'
import { openRange, openSegment, placementFault, refuse, withRanges, zeros } from './topic.ts'
import type { MetadataState, MetadataView, Placement, Range, Topic } from './types.ts'

/** The limits that Kafka sets per partition. */
const SIZE_LIMITS = ['retentionBytes', 'localRetentionBytes'] as const

export function createTopic(
  state: MetadataView,
  command: CommandOf<'CreateTopic'>,
): Step<ResultOf<'CreateTopic'>> {
  const existing = state.topicsByName.get(command.name)
  if (existing !== undefined)
    return { result: deletionFault(existing, 'TOPIC_DELETED') ?? createExisting(existing, command) }
  const fault = createFault(state, command)
  if (fault !== undefined) return { result: fault }
  const ranges = firstRanges(command.policy, command.placement, command.timeMs)
  const created: Topic = {
    name: command.name,
    topicId: command.topicId,
    policy: command.policy,
    createdAtMs: command.timeMs,
    version: 1,
    ranges,
    active: activeOf(ranges),
    nextRange: ranges.length,
    logStartOffsets: zeros(command.policy.partitions),
    creationToken: command.creationToken,
  }
  const topic = withEpochBase(state, created, command.epochBase)
  requireTiles(topic)
  return { result: { ok: true, answer: { topic, outcome: 'created' } }, topic }
}

function createExisting(topic: Topic, command: CommandOf<'CreateTopic'>): ResultOf<'CreateTopic'> {
  if (command.creationToken !== '' && command.creationToken === topic.creationToken) {
    return { ok: true, answer: { topic, outcome: 'created' } }
  }
  const different = difference(comparable(topic.policy), comparable(command.policy))
  if (command.ifNotExists && different === '') {
    return { ok: true, answer: { topic, outcome: 'existing' } }
  }
  const { name, topicId } = topic
  const policy = withoutKafkaConfigs(topic.policy)
  const differ = command.ifNotExists ? ` with another policy: ${different}` : ''
  return refuse('TOPIC_EXISTS', `the topic '${name}' exists${differ}`, { name, topicId, policy })
}

/** Leaves out the keys whose defaults depend on the broker or on the cluster's feature level. */
function comparable(policy: TopicPolicy): TopicPolicy {
  const { producerIdExpiryMs: _expiry, segmentMsMode: _mode, ...others } = policy
  return others
}

export function newTopicFault(
  state: MetadataView,
  command: Pick<CommandOf<'CreateTopic'>, 'name' | 'policy' | 'system' | 'topicId'>,
): Refusal | undefined {
  const { name, policy } = command
  const nameFault = topicNameFault(name)
  if (nameFault !== undefined) return refuse('INVALID_TOPIC_NAME', nameFault, { name })
  if (isInternalTopic(name) && !command.system) {
    return refuse('TOPIC_PROTECTED', `names like '${name}' are reserved for system topics`, {
      name,
    })
  }
  if (state.topics.has(command.topicId)) {
    return refuse('INTERNAL', `the topic id ${command.topicId} is taken`)
  }
  return faultOf(policy)
}

function createFault(state: MetadataView, command: CommandOf<'CreateTopic'>): Refusal | undefined {
  const { policy, placement } = command
  const topicFault = newTopicFault(state, command) ?? reservationFault(state, command)
  if (topicFault !== undefined) return topicFault
  const rangesMax = command.system ? policy.partitions : policy.ranges
  if (placement.length < policy.ranges || placement.length > rangesMax) {
    return refuse('INTERNAL', `${placement.length} placements for ${policy.ranges} ranges`)
  }
  for (const one of placement) {
    const fault = placementFault(one, policy)
    if (fault !== undefined) return fault
  }
  return undefined
}

/** Divides the partitions evenly into contiguous ranges, the wider ones first. */
function firstRanges(
  policy: TopicPolicy,
  placement: readonly Placement[],
  timeMs: number,
): readonly Range[] {
  const width = Math.floor(policy.partitions / placement.length)
  const wider = policy.partitions % placement.length
  let at = 0
  return placement.map((other, range) => {
    const partitions = width + (range < wider ? 1 : 0)
    const first = at
    at += partitions
    return openRange(range, first, [], openSegment(1, zeros(partitions), other, timeMs))
  })
}

export function deleteTopic(
  state: MetadataState,
  topic: Topic,
  command: CommandOf<'DeleteTopic'>,
): Step<ResultOf<'DeleteTopic'>> {
  const fault =
    protectedFault(topic, 'deleted') ?? deletionFault(topic) ?? protectionFault(topic, 'deletion')
  if (fault !== undefined) return { result: fault }
  if (command.undoWindow !== undefined) {
    const kept = { ...topic, version: topic.version + 1, deletion: command.undoWindow }
    return { result: { ok: true, answer: { topic } }, topic: kept }
  }
  if (command.reserveEpochs) reserveEpochs(state, topic)
  return { result: { ok: true, answer: { topic } }, deleted: topic.topicId }
}

/** `base` is the policy to which the changes apply. */
export function alterTopic(
  topic: Topic,
  command: CommandOf<'AlterTopic'>,
  base: StoredPolicy = topic.policy,
): Step<ResultOf<'AlterTopic'>> {
  const conflict = policyConflict(topic, command.seen)
  if (conflict !== undefined) return { result: conflict }
  // AlterTopic cannot change the partition layout, even if the command contains those keys.
  const { partitions, rangeMode, ranges } = base
  const policy = { ...alteredPolicy(base, command.changes), partitions, rangeMode, ranges }
  const fault = faultOf(policy) ?? fixedKeyFault(base, policy) ?? removalFault(topic, policy)
  if (fault !== undefined) return { result: fault }
  if (isSamePolicy(policy, topic.policy)) return { result: { ok: true, answer: { topic } } }
  const changed = withPolicy(topic, policy, command.undoWindow)
  const lateFault = lateProtectionFault(topic, changed)
  if (lateFault !== undefined) return { result: lateFault }
  return { result: { ok: true, answer: { topic: changed } }, topic: changed }
}

/** Refuses changes that were computed from a policy that is no longer the topic's. */
export function policyConflict(topic: Topic, seen: StoredPolicy | undefined): Refusal | undefined {
  if (seen === undefined || isSamePolicy(seen, topic.policy)) return undefined
  return refuse('METADATA_CONFLICT', `the policy of '${topic.name}' was changed concurrently`)
}

export function addPartitions(
  topic: Topic,
  command: CommandOf<'AddPartitions' | 'AddPartitionsAt'>,
): Step<ResultOf<'AddPartitions'>> {
  const { partitions, rangeMode, ranges } = topic.policy
  const requested = command.partitions
  if (requested === partitions) return { result: { ok: true, answer: { topic } } }
  const fault = protectedFault(topic, 'given more partitions') ?? deletionFault(topic)
  if (fault !== undefined) return { result: fault }
  if (!Number.isSafeInteger(requested) || requested < partitions || requested > PARTITIONS_MAX) {
    const message = `'${topic.name}' has ${partitions} partitions; it can have more, at most ${PARTITIONS_MAX}, but not ${requested}`
    return { result: refuse('INVALID_POLICY', message, { partitions }) }
  }
  const placement = placementFault(command.placement, topic.policy)
  if (placement !== undefined) return { result: placement }
  const added = requested - partitions
  const firstOffset = command.kind === 'AddPartitionsAt' ? command.firstOffset : 0
  const opened = addedRanges(topic, command, firstOffset)
  const grown = (policy: StoredPolicy): StoredPolicy => ({
    ...withPartitions(policy, requested, command.scaleRetention === true),
    ranges: rangeMode === 'fixed' ? ranges + opened.length : ranges,
  })
  const { policyChange } = topic
  const changed: Topic = {
    ...withRanges(topic, [...topic.ranges, ...opened]),
    policy: grown(topic.policy),
    ...(policyChange && {
      policyChange: { ...policyChange, previous: grown(policyChange.previous) },
    }),
    nextRange: topic.nextRange + opened.length,
    logStartOffsets: [...topic.logStartOffsets, ...zeros(added).map(() => firstOffset)],
  }
  requireTiles(changed)
  return { result: { ok: true, answer: { topic: changed } }, topic: changed }
}

function withPartitions(
  policy: StoredPolicy,
  total: number,
  scaleRetention: boolean,
): StoredPolicy {
  const { partitions } = policy
  const scales = scaleRetention || policy.retentionScope === 'range'
  // Unless the limit grows too, each partition's share of it shrinks.
  const limits = SIZE_LIMITS.filter((key) => (policy[key] ?? -1) >= 0)
  const scaled = limits.map((key) => {
    const retentionBytes = policy[key] as number
    return [key, scaledRetentionBytes({ retentionBytes, partitions }, total)] as const
  })
  const outdated = scales ? [] : limits.map((key) => POLICY_TABLE[key].kafka)
  return {
    ...withKafkaConfigs(policy, outdated),
    partitions: total,
    ...(scales && Object.fromEntries(scaled)),
  }
}

/** The ranges start on the same brokers, and the balancer spreads them. */
function addedRanges(
  { policy, nextRange }: Topic,
  { partitions, placement, timeMs }: CommandOf<'AddPartitions' | 'AddPartitionsAt'>,
  firstOffset: number,
): Range[] {
  let at = policy.partitions
  return addedRangeWidths(policy, partitions).map((width, i) => {
    const offsets = zeros(width).map(() => firstOffset)
    const range = openRange(nextRange + i, at, [], openSegment(1, offsets, placement, timeMs))
    at += width
    return range
  })
}

function faultOf(policy: StoredPolicy): Refusal | undefined {
  try {
    checkPolicy(policy)
    return undefined
  } catch (error) {
    if (error instanceof EastGuardError) return refuse(error.code, error.message, error.detail)
    throw error
  }
}

/** Describes the keys that differ; empty if the policies are equal. */
function difference(present: TopicPolicy, requested: TopicPolicy): string {
  const has = new Map(policyTexts(present))
  const requestedTexts = new Map(policyTexts(requested))
  return POLICY_KEYS.filter((key) => has.get(key) !== requestedTexts.get(key))
    .map((key) => `${key} is ${has.get(key) ?? 'unset'}, not ${requestedTexts.get(key) ?? 'unset'}`)
    .join(', ')
}
