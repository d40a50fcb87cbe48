import { OLDEST_SERVED_LEVEL } from '../../../model/cluster/versions.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { encodeResponse, type RequestHeader } from '../../../wire/kafka/frame.ts'
import { API_VERSIONS } from '../../../wire/kafka/messages/api-versions.ts'
import type { ApiSchema, Item, ResponseOf } from '../../../wire/kafka/schema.ts'
import { type Handler, handler } from '../handler.ts'
import { traitsBySoftware } from '../known-clients.ts'

/** The cluster's feature level. Kafka's metadata.version does not apply. */
const FEATURE = 'eastguard.version'
/** Version 2 raises the epoch with every transaction (KIP-890). */
const TRANSACTIONS = { name: 'transaction.version', version: 2 }

function versionRange({
  key,
  versions,
}: ApiSchema): Item<ResponseOf<typeof API_VERSIONS>['apiKeys']> {
  return { apiKey: key, minVersion: versions[0], maxVersion: versions[1] }
}

export function apiVersions(others: readonly Handler[]): Handler {
  const apis = [API_VERSIONS, ...others.map(({ api }) => api)].sort((a, b) => a.key - b.key)
  return handler(API_VERSIONS, ({ clientSoftwareName, clientSoftwareVersion }, session) => {
    const { broker, context } = session
    session.client = traitsBySoftware(clientSoftwareName, clientSoftwareVersion) ?? session.client
    context.hidesMoves = !session.client.handlesLeaderChanges
    const { current, supported } = broker.cluster.featureLevels(context)
    const { name, version } = TRANSACTIONS
    return {
      apiKeys: apis.map(versionRange),
      supportedFeatures: [
        { name: FEATURE, minVersion: OLDEST_SERVED_LEVEL, maxVersion: supported },
        { name, minVersion: 1, maxVersion: version },
      ],
      // The level never falls, so it orders the responses of different brokers.
      finalizedFeaturesEpoch: current,
      finalizedFeatures: [
        { name: FEATURE, minVersionLevel: current, maxVersionLevel: current },
        { name, minVersionLevel: version, maxVersionLevel: version },
      ],
    }
  })
}

/** Tells a newer client, in the version 0 format, which version to retry with. */
export function unsupportedApiVersions({ correlationId }: RequestHeader): readonly Uint8Array[] {
  const response = {
    errorCode: KAFKA_ERROR.UNSUPPORTED_VERSION,
    apiKeys: [versionRange(API_VERSIONS)],
  }
  return encodeResponse(API_VERSIONS, { version: 0, correlationId }, response)
}
