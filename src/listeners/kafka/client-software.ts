// Which clients can be told of a leader change. Others have bugs that Kafka rarely triggers: kafkajs
// drops records when it retries a send and rejoins its group at any fetch error, and
// @platformatic/kafka cannot parse a leader hint. Neither names itself on every connection.

/** Also under the names of its bindings. */
const LIBRDKAFKA = /^confluent-kafka-|rdkafka/

/** Takes the software name and version of an ApiVersions request. */
export function handlesLeaderChanges(name: string, version: string): boolean {
  return name === 'apache-kafka-java' || name === 'kgo' || resendsInOrder(name, version)
}

/** librdkafka sorts the records that it retries. Java, without idempotence, does not. */
export function resendsInOrder(name: string, version: string): boolean {
  return LIBRDKAFKA.test(name) || version.includes('rdkafka')
}

/**
 * kcat exits when the last of its connections closes, and it does not reconnect to a restarted broker
 * that it has no batches for. It has the name of librdkafka itself.
 */
export function exitsWithoutConnection(name: string): boolean {
  return name === 'librdkafka'
}
