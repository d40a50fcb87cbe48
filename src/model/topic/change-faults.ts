// Why a topic cannot be changed. The metadata refuses a command with these, and so does a preview.

import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import type { TopicView } from './metadata.ts'
import { isSystemTopic } from './name.ts'
import { POLICY_ROWS, type TopicPolicy } from './policy.ts'

export interface Refusal {
  readonly ok: false
  readonly code: ErrorCode
  readonly message: string
  readonly detail: Readonly<Record<string, unknown>>
}

export function refuse(
  code: ErrorCode,
  message: string,
  detail: Readonly<Record<string, unknown>> = {},
): Refusal {
  return { ok: false, code, message, detail }
}

export function throwFault(fault: Refusal | undefined): void {
  if (fault !== undefined)
    throw new EastGuardError(fault.code, fault.message, { detail: fault.detail })
}

export function protectionFault(
  { name, policy }: Pick<TopicView, 'name' | 'policy'>,
  what: string,
): Refusal | undefined {
  if (policy.protection !== 'enabled') return undefined
  const message = `the topic '${name}' is protected against ${what}; if that is intended, first run: eg-cli alter-topic ${name} --config protection=disabled`
  return refuse('TOPIC_PROTECTED', message, { name, protection: policy.protection })
}

/** Refuses the operation if the topic is a system topic. */
export function protectedFault(topic: Pick<TopicView, 'name'>, what: string): Refusal | undefined {
  if (!isSystemTopic(topic.name)) return undefined
  return refuse('TOPIC_PROTECTED', `the system topic '${topic.name}' cannot be ${what}`, {
    name: topic.name,
  })
}

export function fixedKeyFault(before: TopicPolicy, after: TopicPolicy): Refusal | undefined {
  const changed = POLICY_ROWS.find(
    ({ property, changes }) =>
      changes === 'no' && before[property] !== undefined && before[property] !== after[property],
  )
  return (
    changed && refuse('INVALID_POLICY', `${changed.name} can only be set when a topic is created`)
  )
}
