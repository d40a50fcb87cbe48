// The route that writes records.

import { EastGuardError } from '../../../base/errors.ts'
import type { ApiProduced } from '../../../model/http-api.ts'
import { IDEMPOTENCY_KEY_HELP } from '../idempotency-key.ts'
import { authorizeProduce, produce, type Written } from '../produce.ts'
import { PRODUCE_BODY, toStoredForms } from '../record-body.ts'
import { errorBody } from '../responses.ts'
import { jsonRoute, PLAIN, type Route } from '../route.ts'
import { PRODUCED } from '../schemas.ts'

function resultOf({ partition, hasId, outcome }: Written): ApiProduced['results'][number] {
  if (outcome instanceof EastGuardError)
    return { partition, offset: null, error: errorBody(outcome) }
  const { offset, duplicate } = outcome
  return hasId ? { partition, offset, error: null, duplicate } : { partition, offset, error: null }
}

export const PRODUCE_ROUTE: Route = jsonRoute(
  {
    id: 'produce',
    method: 'POST',
    path: '/v1/topics/:name/records',
    summary: 'Write records and wait for all in-sync replicas',
    cost: PLAIN,
    headers: { 'Idempotency-Key': IDEMPOTENCY_KEY_HELP },
    body: PRODUCE_BODY,
    example: { records: [{ key: 'user123', value: { paid: true }, headers: { source: 'web' } }] },
    prepare: toStoredForms,
    response: PRODUCED,
    authorize: authorizeProduce,
    errorOf: ({ error }) => error,
  },
  (call, _query, { records }) => produce(call, call.name, records, resultOf),
)
