// Plans a change of a topic's policy.

import { utf8 } from '../../base/bytes.ts'
import { xxh32 } from '../../base/checksum.ts'
import { OLDEST_SERVED_LEVEL } from '../cluster/versions.ts'
import { fixedKeyFault, protectionFault, throwFault } from '../topic/change-faults.ts'
import { defaultMode } from '../topic/deduplication-mode.ts'
import type { TopicView } from '../topic/metadata.ts'
import type { TopicPolicy } from '../topic/policy.ts'
import { checkPolicy } from '../topic/policy-check.ts'
import { checkAlterable, parsePolicy, policyTexts } from '../topic/policy-keys.ts'
import { removesMore } from '../topic/removal.ts'
import { alteredPolicy } from '../topic/stored-policy.ts'
import { checkSystemPolicy } from '../topic/system-policy.ts'
import { NO_IMPACT } from './impact.ts'
import { policyImpact } from './policy-impact.ts'
import { risksOf } from './policy-risks.ts'
import { checkSameTopic, type PlanSource, previewOutdated } from './source.ts'
import type { PolicyPreview } from './types.ts'

type Plan = Omit<PolicyPreview, 'impact' | 'undoWindowMs'>

/** Throws INVALID_POLICY or TOPIC_PROTECTED. */
export function planPolicy(topic: TopicView, given: Partial<TopicPolicy>): Plan {
  const changes = parsePolicy(policyTexts(given))
  checkAlterable(changes)
  const altered = alteredPolicy(topic.policy, changes)
  const setsWindow = changes.deduplicationWindowMs !== undefined
  const policy = {
    ...altered,
    ...(setsWindow && defaultMode(topic.policy, altered, OLDEST_SERVED_LEVEL)),
  }
  checkPolicy(policy)
  checkSystemPolicy(topic.name, changes)
  throwFault(fixedKeyFault(topic.policy, policy))
  const canRemoveRecords = removesMore(topic.policy, policy)
  if (canRemoveRecords)
    throwFault(protectionFault(topic, 'a lower retention or another cleanup policy'))
  const basis = [topic.topicId, digestOf(topic.policy), digestOf(policy)].join('.')
  return { policy, canRemoveRecords, risks: risksOf(topic.policy, policy), basis }
}

export async function previewPolicy(
  source: PlanSource,
  topic: TopicView,
  changes: Partial<TopicPolicy>,
): Promise<PolicyPreview> {
  const plan = planPolicy(topic, changes)
  if (!plan.canRemoveRecords) return { ...plan, impact: NO_IMPACT, undoWindowMs: 0 }
  const [impact = null, undoWindowMs = null] = await Promise.all([
    policyImpact(source, topic, plan.policy),
    source.optional(() => source.undoWindowMs(topic)),
  ])
  return { ...plan, impact, undoWindowMs }
}

/** A change that has already been applied passes, so that a confirmation can be repeated. */
export function checkPolicyBasis(
  topic: TopicView,
  changes: Partial<TopicPolicy>,
  basis: string,
): void {
  const [topicId = '', before, after] = basis.split('.')
  checkSameTopic(topic, topicId)
  const current = digestOf(topic.policy)
  if (current !== before && current !== after)
    throw previewOutdated(`the policy of '${topic.name}' has changed`)
  if (digestOf(planPolicy(topic, changes).policy) !== after)
    throw previewOutdated('other changes have been requested')
}

function digestOf(policy: TopicPolicy): string {
  return xxh32(utf8(policyTexts(policy).join())).toString(16)
}
