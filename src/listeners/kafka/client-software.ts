// Which clients can be told of a leader change. Others have bugs that Kafka rarely triggers: kafkajs
// drops records when it retries a send and rejoins its group at any fetch error, and
// @platformatic/kafka cannot parse a leader hint. Neither names itself on every connection.

/** Java, franz-go, and librdkafka under the names of its bindings. */
const TESTED = /^(apache-kafka-java$|kgo$|confluent-kafka-)|rdkafka/

/** Takes the software name and version of an ApiVersions request. */
export function handlesLeaderChanges(name: string, version: string): boolean {
  return TESTED.test(name) || version.includes('rdkafka')
}
