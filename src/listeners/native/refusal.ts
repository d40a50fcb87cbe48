import { errorFrame, operationOf, REQUEST_BODY_AT, requestIdOf } from '../../wire/native/header.ts'
import type { Refusal } from '../common/refusal.ts'

export const NATIVE_REFUSAL: Refusal = {
  headBytes: REQUEST_BODY_AT,
  answer: (head, error) => [errorFrame(operationOf(head), requestIdOf(head), error)],
}
