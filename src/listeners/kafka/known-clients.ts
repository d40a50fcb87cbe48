// The table of Kafka clients and their traits. Other files test a trait, never a client's name.
//
// Leaders move far more often here than in Kafka, which exposes client bugs that Kafka rarely
// triggers. A client that is not recognised gets every precaution, because kafkajs, kafka-go and
// @platformatic/kafka do not name themselves on every connection.

export interface ClientTraits {
  /**
   * It is tested to retry correctly after a leader or coordinator has moved, and to parse leader
   * hints. Otherwise the former one serves it; see `RequestContext.hidesMoves`.
   */
  readonly handlesLeaderChanges: boolean
  /** Without idempotence, it restores the order of the batches that it retries. */
  readonly resendsInOrder: boolean
  /** It may spread the batches of one partition over several connections to a broker. */
  readonly poolsConnections: boolean
  /** It may exit when the last of its connections closes. */
  readonly exitsWithoutConnection: boolean
  /** It may fetch a partition from its new leader while a fetch from the former one is unfinished. */
  readonly overlapsFetches: boolean
  /** While it handles a response, it discards other brokers' records of every partition listed there. */
  readonly reservesListedPartitions: boolean
  /** It may apply the offsets of a deleted topic to a new one of that name. */
  readonly missesRecreation: boolean
  /** While it renews a SASL login over TLS, it leaves the second of two responses unread. */
  readonly stallsAtPromptRenewal: boolean
}

export const UNKNOWN_CLIENT: ClientTraits = {
  handlesLeaderChanges: false,
  resendsInOrder: false,
  // kafka-go.
  poolsConnections: true,
  exitsWithoutConnection: false,
  // kafkajs and @platformatic/kafka.
  overlapsFetches: true,
  reservesListedPartitions: false,
  // @platformatic/kafka.
  missesRecreation: true,
  stallsAtPromptRenewal: false,
}

const NO_PRECAUTIONS: ClientTraits = {
  ...UNKNOWN_CLIENT,
  handlesLeaderChanges: true,
  poolsConnections: false,
  overlapsFetches: false,
  missesRecreation: false,
}

interface KnownClient {
  /** Matches the software name and version of its ApiVersions request, joined by a space. */
  readonly software?: RegExp
  /** For a client without a name: the version of its Fetch requests, which have no leader epochs. */
  readonly fetchVersion?: number
  readonly traits: ClientTraits
}

/** The first row that matches applies. */
const KNOWN_CLIENTS: readonly KnownClient[] = [
  { software: /^apache-kafka-java /, traits: { ...NO_PRECAUTIONS, stallsAtPromptRenewal: true } },
  // franz-go.
  { software: /^kgo /, traits: NO_PRECAUTIONS },
  // kcat has the name of librdkafka itself. It does not reconnect to a broker that it has no batches for.
  {
    software: /^librdkafka /,
    traits: { ...NO_PRECAUTIONS, resendsInOrder: true, exitsWithoutConnection: true },
  },
  // The bindings of librdkafka.
  { software: /^confluent-kafka-|rdkafka/, traits: { ...NO_PRECAUTIONS, resendsInOrder: true } },
  // kafkajs. Other clients that fetch in this way accept a response that leaves a partition out.
  { fetchVersion: 11, traits: { ...UNKNOWN_CLIENT, reservesListedPartitions: true } },
]

/** Undefined if the client is not known by that name. */
export function traitsBySoftware(name: string, version: string): ClientTraits | undefined {
  return KNOWN_CLIENTS.find(({ software }) => software?.test(`${name} ${version}`))?.traits
}

/** The traits for one partition of a Fetch request. A client's name takes precedence. */
export function traitsByFetch(
  named: ClientTraits,
  version: number,
  currentLeaderEpoch: number,
): ClientTraits {
  if (named !== UNKNOWN_CLIENT || currentLeaderEpoch >= 0) return named
  return KNOWN_CLIENTS.find(({ fetchVersion }) => fetchVersion === version)?.traits ?? named
}
