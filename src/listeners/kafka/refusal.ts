import { getI16, getU32 } from '../../base/bytes.ts'
import { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import { encodeResponse } from '../../wire/kafka/frame.ts'
import { API_VERSIONS } from '../../wire/kafka/messages/api-versions.ts'
import type { Refusal } from '../common/refusal.ts'

/** The protocol has no place for a message before a login, so the client gets only an error code. */
export const KAFKA_REFUSAL: Refusal = {
  headBytes: 8,
  answer(head) {
    if (getI16(head, 0) !== API_VERSIONS.key) return []
    const asked = getI16(head, 2)
    const version = asked >= 0 && asked <= API_VERSIONS.versions[1] ? asked : 0
    const response = { errorCode: KAFKA_ERROR.CLUSTER_AUTHORIZATION_FAILED, apiKeys: [] }
    return encodeResponse(API_VERSIONS, { version, correlationId: getU32(head, 4) | 0 }, response)
  },
}
