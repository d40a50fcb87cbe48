// The handler table. ApiVersions advertises exactly these APIs, at their schemas' versions.

import { EastGuardError } from '../../base/errors.ts'
import { decodeHeader } from '../../wire/kafka/frame.ts'
import { API_VERSIONS } from '../../wire/kafka/messages/api-versions.ts'
import type { Handler, Session } from './handler.ts'
import { apiVersions, unsupportedApiVersions } from './handlers/api-versions.ts'

const SERVED: readonly Handler[] = []

export const HANDLERS: ReadonlyMap<number, Handler> = new Map(
  [apiVersions(SERVED), ...SERVED].map((served) => [served.api.key, served]),
)

/** Throws if the request is malformed or unsupported; the protocol has no response for that. */
export function dispatch(session: Session, frame: Uint8Array): Promise<readonly Uint8Array[]> {
  const header = decodeHeader(frame)
  const { key, version } = header
  const served = HANDLERS.get(key)
  if (served === undefined) {
    throw new EastGuardError('UNKNOWN_OPERATION', `API key ${key} is not supported`)
  }
  const [min, max] = served.api.versions
  if (version >= min && version <= max) return served.run(session, header)
  if (key === API_VERSIONS.key) return Promise.resolve(unsupportedApiVersions(header))
  const message = `${served.api.name} version ${version} is not supported, only ${min} to ${max}`
  throw new EastGuardError('UNSUPPORTED_VERSION', message)
}
