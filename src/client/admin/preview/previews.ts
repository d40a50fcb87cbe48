// The `dryRun` of the calls that remove records. They only read, so the brokers check no grant for
// the change itself.

import { EastGuardError } from '../../../base/errors.ts'
import { FEATURE_LEVEL_6 } from '../../../model/cluster/versions.ts'
import {
  fixedKeyFault,
  protectedFault,
  protectionFault,
} from '../../../model/topic/change-faults.ts'
import { defaultMode } from '../../../model/topic/deduplication-mode.ts'
import type { TopicView } from '../../../model/topic/metadata.ts'
import type { TopicPolicy } from '../../../model/topic/policy.ts'
import { checkPolicy } from '../../../model/topic/policy-check.ts'
import { checkAlterable, parsePolicy, policyTexts } from '../../../model/topic/policy-keys.ts'
import { removesMore } from '../../../model/topic/removal.ts'
import { alteredPolicy } from '../../../model/topic/stored-policy.ts'
import { checkSystemPolicy } from '../../../model/topic/system-policy.ts'
import type { PolicyPreview, RemovalPreview } from '../preview-api.ts'
import { type Cuts, impactOf, NO_IMPACT } from './impact.ts'
import type { Lookup } from './lookup.ts'
import { policyImpact } from './policy-impact.ts'

export async function previewDeletion(lookUp: Lookup, topic: TopicView): Promise<RemovalPreview> {
  refuse(protectedFault(topic, 'deleted') ?? protectionFault(topic, 'deletion'))
  const [impact = null, undoWindowMs] = await Promise.all([
    impactOf(lookUp, topic, 'all'),
    undoWindowOf(lookUp, topic),
  ])
  return { impact, undoWindowMs }
}

export async function previewTrim(
  lookUp: Lookup,
  topic: TopicView,
  cuts: Cuts,
): Promise<RemovalPreview> {
  refuse(protectedFault(topic, 'trimmed by offset') ?? protectionFault(topic, 'deleting records'))
  return { impact: (await impactOf(lookUp, topic, cuts)) ?? null, undoWindowMs: 0 }
}

export async function previewPolicy(
  lookUp: Lookup,
  topic: TopicView,
  given: Partial<TopicPolicy>,
  nowMs: number,
): Promise<PolicyPreview> {
  const changes = parsePolicy(policyTexts(given))
  checkAlterable(changes)
  const altered = alteredPolicy(topic.policy, changes)
  const setsWindow = changes.deduplicationWindowMs !== undefined
  const policy = { ...altered, ...(setsWindow && defaultMode({}, altered, FEATURE_LEVEL_6)) }
  checkPolicy(policy)
  checkSystemPolicy(topic.name, changes)
  refuse(fixedKeyFault(topic.policy, policy))
  if (!removesMore(topic.policy, policy))
    return { policy, canRemoveRecords: false, impact: NO_IMPACT, undoWindowMs: 0 }
  refuse(protectionFault(topic, 'a lower retention or another cleanup policy'))
  const [impact = null, undoWindowMs] = await Promise.all([
    policyImpact(lookUp, topic, policy, nowMs),
    undoWindowOf(lookUp, topic),
  ])
  return { policy, canRemoveRecords: true, impact, undoWindowMs }
}

/** The topic only keeps the answer short. */
async function undoWindowOf(lookUp: Lookup, { name: topic }: TopicView): Promise<number | null> {
  return (await lookUp((admin, call) => admin.listRemovals({ ...call, topic })))?.windowMs ?? null
}

function refuse(fault: ReturnType<typeof protectionFault>): void {
  if (fault !== undefined)
    throw new EastGuardError(fault.code, fault.message, { detail: fault.detail })
}
