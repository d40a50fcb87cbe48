// Plans the change of one topic. The previews and refusals are those of alter-topic and delete-topic.

import { EastGuardError } from '../../base/errors.ts'
import { planPolicy } from '../../model/plan/policy.ts'
import { writeRisks } from '../../model/plan/policy-risks.ts'
import { checkSameTopic, previewOutdated } from '../../model/plan/source.ts'
import {
  addedRangeWidths,
  checkKeysMayMove,
  checkLimitStaysPerPartition,
} from '../../model/topic/added-partitions.ts'
import { protectionFault, throwFault } from '../../model/topic/change-faults.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import {
  POLICY_ROWS,
  type PolicyInput,
  type PolicyKey,
  scaledRetentionBytes,
  type TopicPolicy,
} from '../../model/topic/policy.ts'
import { effectiveValue } from '../../model/topic/policy-keys.ts'
import { idleLocalRetention } from '../../model/topic/remote-storage.ts'
import { isSamePolicy } from '../../model/topic/stored-policy.ts'
import { exactRetention } from '../../model/topic/typed-window.ts'
import { impactJson } from '../commands/impact.ts'
import { summaryJson } from '../commands/list-schedules.ts'
import { policyJson, showPolicyValue } from '../commands/policy.ts'
import { describeDeletion, describePolicyRemoval, type Removal } from '../commands/topics.ts'
import type { CommandContext } from '../context.ts'
import { plural, showExactBytes } from '../output.ts'
import type { Change } from './plan.ts'
import type { TopicEntry } from './topic-entries.ts'

export function creation(
  { client, call, out }: CommandContext,
  { name, policy }: TopicEntry,
): Change {
  const create = async (): Promise<void> => {
    const topic = await client
      .admin()
      .createTopic(name, { ...call, policy: inputOf(policy), ifNotExists: true })
    warnOfIdleKeys(out, name, topic.policy)
  }
  return {
    action: 'create',
    kind: 'topic',
    name,
    lines: POLICY_ROWS.filter(({ property }) => property in policy).map(
      (row) => `${row.name}: ${showPolicyValue(row.property, policy[row.property])}`,
    ),
    fields: { policy: policyJson(policy) },
    asks: false,
    work: { topics: create },
  }
}

/** Undefined if the topic matches its entry. Throws if the entry cannot be applied. */
export async function alteration(
  context: CommandContext,
  topic: TopicView,
  entry: TopicEntry,
  moveKeys: boolean,
): Promise<Change | undefined> {
  const { client, call, out } = context
  const { name, policy: before } = topic
  const {
    partitions = before.partitions,
    rangeMode: _mode,
    ranges: _ranges,
    ...keys
  } = entry.policy
  const grown = withPartitions(before, partitions)
  checkLayout(before, grown, entry.policy)
  const { policy: after, basis } = planPolicy({ ...topic, policy: grown }, keys)
  const differing = differingRows(before, after)
  if (differing.length === 0) return undefined
  const grows = partitions > before.partitions
  if (grows) checkGrowth(topic, grown, after, moveKeys)
  const alters = differingRows(grown, after).length > 0
  const changes = inputOf(keys)
  const removal = alters ? await describePolicyRemoval(context, topic, changes) : undefined
  const alter = async (): Promise<void> => {
    if (grows) {
      await checkUnchanged(context, topic)
      await client.admin().addPartitions(name, partitions, { ...call, moveKeys })
    }
    if (!alters) return
    const previewed = grows ? undefined : { basis }
    const { policy } = await client.admin().alterTopic(name, changes, { ...call, previewed })
    warnOfIdleKeys(out, name, policy)
  }
  const valuesOf = (policy: TopicPolicy): Partial<TopicPolicy> =>
    Object.fromEntries(differing.map((row) => [row.property, effectiveValue(policy, row) ?? null]))
  const show = (policy: TopicPolicy, row: PolicyKey): string =>
    showPolicyValue(row.property, effectiveValue(policy, row))
  return {
    action: 'change',
    kind: 'topic',
    name,
    lines: [
      ...differing.map((row) => `${row.name}: ${show(before, row)} -> ${show(after, row)}`),
      ...(grows ? ['some keys go to other partitions from now on'] : []),
      ...writeRisks(before, after),
      ...(removal?.consequences ?? []),
    ],
    fields: {
      policy: policyJson(valuesOf(after)),
      previous_policy: policyJson(valuesOf(before)),
      ...(removal && removalJson(removal)),
    },
    asks: removal !== undefined,
    isUndoable: isUndoable(removal),
    work: removal === undefined ? { topics: alter } : { deletions: alter },
  }
}

/** Throws if the topic is protected. */
export async function deletion(context: CommandContext, topic: TopicView): Promise<Change> {
  const { name } = topic
  // The preview refuses this too, unless it runs out of time.
  throwFault(protectionFault(topic, 'deletion'))
  const removal = await describeDeletion(context, name)
  const remove = async (): Promise<void> => {
    await context.client.admin().deleteTopic(name, { ...context.call, previewed: topic })
  }
  return {
    action: 'delete',
    kind: 'topic',
    name,
    lines: removal.consequences,
    fields: {
      ...removalJson(removal),
      ...(removal.schedules && { schedules: summaryJson(removal.schedules) }),
    },
    asks: true,
    isUndoable: isUndoable(removal),
    work: { deletions: remove },
  }
}

function removalJson({ preview }: Removal): Change['fields'] {
  return { impact: impactJson(preview.impact), undo_window_ms: preview.undoWindowMs }
}

function isUndoable(removal: Removal | undefined): boolean {
  return (removal?.preview.undoWindowMs ?? 0) > 0
}

function differingRows(before: TopicPolicy, after: TopicPolicy): PolicyKey[] {
  return POLICY_ROWS.filter((row) => effectiveValue(before, row) !== effectiveValue(after, row))
}

/** Gives the durations that the SDK would take for mistakes their unit. */
function inputOf(policy: Partial<TopicPolicy>): PolicyInput {
  const { retentionMs, deduplicationWindowMs: windowMs } = policy
  return {
    ...policy,
    ...(retentionMs !== undefined && { retentionMs: exactRetention(retentionMs) }),
    ...(windowMs !== undefined && { deduplicationWindowMs: exactRetention(windowMs) }),
  }
}

function checkLayout(before: TopicPolicy, grown: TopicPolicy, wanted: Partial<TopicPolicy>): void {
  const { rangeMode = grown.rangeMode, ranges = grown.ranges } = wanted
  if (grown.partitions < before.partitions)
    throw refusal(
      `it has ${plural(before.partitions, 'partition')}, and their number cannot fall; write partitions: ${before.partitions}`,
    )
  if (rangeMode !== grown.rangeMode)
    throw refusal(
      `range_mode can only be set when a topic is created; write range_mode: ${grown.rangeMode}`,
    )
  if (ranges !== grown.ranges)
    throw refusal(
      `after a topic is created, only added partitions change its ranges; write ranges: ${grown.ranges}`,
    )
}

/** Added partitions form new ranges. With `retention_scope: range`, they also raise the size limits. */
function withPartitions(policy: TopicPolicy, partitions: number): TopicPolicy {
  if (partitions <= policy.partitions) return { ...policy, partitions }
  const added = policy.rangeMode === 'fixed' ? addedRangeWidths(policy, partitions).length : 0
  const grown = { ...policy, partitions, ranges: policy.ranges + added }
  if (policy.retentionScope !== 'range') return grown
  const scaled = (retentionBytes: number): number =>
    scaledRetentionBytes({ retentionBytes, partitions: policy.partitions }, partitions)
  return {
    ...grown,
    retentionBytes: scaled(policy.retentionBytes),
    localRetentionBytes: scaled(policy.localRetentionBytes ?? -1),
  }
}

function checkGrowth(
  topic: TopicView,
  grown: TopicPolicy,
  after: TopicPolicy,
  moveKeys: boolean,
): void {
  const { name, policy } = topic
  const { partitions, retentionBytes } = grown
  checkLimitStaysPerPartition(topic, partitions)
  for (const each of moveKeys ? [] : [policy, { ...after, partitions: policy.partitions }])
    try {
      checkKeysMayMove({ name, policy: each }, partitions, '--move-keys')
    } catch (error) {
      throw error instanceof EastGuardError ? refusal(`${error.message}; ${error.hint}`) : error
    }
  // No preview could count what this removes, because it depends on partitions that do not exist yet.
  if (
    retentionBytes > policy.retentionBytes &&
    after.retentionBytes >= 0 &&
    after.retentionBytes < retentionBytes
  )
    throw refusal(
      `with ${partitions} partitions, each would keep less; write retention_bytes: ${showExactBytes(retentionBytes)}, which a later run may lower`,
    )
}

/** A confirmation may take long, and applies only to the topic that was shown. */
async function checkUnchanged({ client, call }: CommandContext, shown: TopicView): Promise<void> {
  const current = await client.admin().describeTopic(shown.name, call)
  checkSameTopic(current, shown.topicId)
  if (!isSamePolicy(current.policy, shown.policy))
    throw previewOutdated(`the policy of '${shown.name}' has changed`)
}

function warnOfIdleKeys(out: CommandContext['out'], name: string, policy: TopicPolicy): void {
  const warning = idleLocalRetention(policy)
  if (warning !== undefined) out.warn(`${name}: ${warning}`)
}

function refusal(message: string): EastGuardError {
  return new EastGuardError('INVALID_POLICY', message)
}
