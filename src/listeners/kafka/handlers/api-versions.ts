import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { encodeResponse, type RequestHeader } from '../../../wire/kafka/frame.ts'
import { API_VERSIONS } from '../../../wire/kafka/messages/api-versions.ts'
import type { ApiSchema, Item, ResponseOf } from '../../../wire/kafka/schema.ts'
import { type Handler, handler } from '../handler.ts'

function versionRange({
  key,
  versions,
}: ApiSchema): Item<ResponseOf<typeof API_VERSIONS>['apiKeys']> {
  return { apiKey: key, minVersion: versions[0], maxVersion: versions[1] }
}

export function apiVersions(others: readonly Handler[]): Handler {
  const apis = [API_VERSIONS, ...others.map(({ api }) => api)].sort((a, b) => a.key - b.key)
  return handler(API_VERSIONS, () => ({ apiKeys: apis.map(versionRange) }))
}

/** Tells a newer client, in the version 0 format, which version to retry with. */
export function unsupportedApiVersions({ correlationId }: RequestHeader): readonly Uint8Array[] {
  const response = {
    errorCode: KAFKA_ERROR.UNSUPPORTED_VERSION,
    apiKeys: [versionRange(API_VERSIONS)],
  }
  return encodeResponse(API_VERSIONS, { version: 0, correlationId }, response)
}
