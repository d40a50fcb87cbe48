// The plan of a dialog that writes one record.

import type { VNode } from 'preact'
import type { ApiProduced, ApiTopic } from '../../model/http-api.ts'
import { pathOf, post, randomId, refusal } from '../api.ts'
import type { Plan } from '../ui/action.tsx'
import { typedIfCritical } from './topic-actions.tsx'

/** Only a topic with a deduplication window recognises a repeated request. */
export function planWrite(topic: ApiTopic, record: object, summary: VNode): Plan {
  const { name } = topic
  const windowMs = Number(topic.policy['deduplication_window_ms'] ?? 0)
  const hasWindow = windowMs > 0
  const key = randomId()
  let firstSentAtMs: number | undefined
  const isRepeatable = (): boolean => Date.now() - (firstSentAtMs ?? Date.now()) < windowMs
  return {
    summary: (
      <>
        {summary}
        {hasWindow && (
          <p class="muted">
            The record also gets a deduplication id in its headers, so that a retry stores it once.
          </p>
        )}
      </>
    ),
    typed: typedIfCritical(topic),
    doubt: 'The record may have been stored.',
    isRepeatable,
    async apply() {
      firstSentAtMs ??= Date.now()
      if (hasWindow && !isRepeatable())
        throw refusal(
          "the record was not sent again, because the topic's deduplication window has passed",
        )
      const { results } = await post<ApiProduced>(
        `${pathOf('topics', name)}/records`,
        { records: [record] },
        hasWindow ? { 'idempotency-key': key } : {},
      )
      return `Stored in partition ${results[0]?.partition} at offset ${results[0]?.offset} of ${name}.`
    },
  }
}
