// A run uses several topics, so an error about one of them says what that topic is for.

import { EastGuardError } from '../../base/errors.ts'

const TOPIC_CODES: ReadonlySet<string> = new Set(['UNKNOWN_TOPIC', 'NOT_AUTHORIZED'])

/** Changes only the message, and only if the topic is missing or forbidden. */
export function withTopicRole(role: string, cause: unknown): unknown {
  if (!(cause instanceof EastGuardError) || !TOPIC_CODES.has(cause.code)) return cause
  const { code, message, retriable, hint, detail } = cause
  return new EastGuardError(code, `cannot use ${role}: ${message}`, {
    cause,
    retriable,
    hint,
    detail,
  })
}
