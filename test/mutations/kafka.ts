// Planted bugs in the Kafka listener's ordering and idempotence rules.

import type { JudgedMutation } from './mutate.ts'

const RECORD_TESTS = 'test/integration/listeners/kafka/records.test.js'
const MOVE_TESTS = 'test/integration/listeners/kafka/moves.test.js'
const DRAIN_TESTS = 'test/integration/listeners/kafka/drains.test.js'
const LATE_TESTS = 'test/integration/listeners/kafka/late-batches.test.js'
const POOL_TESTS = 'test/integration/listeners/kafka/pooled-connections.test.js'
const HANDOVER_TESTS = 'test/integration/listeners/kafka/handovers.test.js'
const CUT_OFF_TESTS = 'test/integration/listeners/kafka/cut-off.test.js'
const ORDERED = 'src/broker/forwarding/ordered'

export const KAFKA_MUTATIONS: readonly JudgedMutation[] = [
  {
    name: 'a batch overtakes a failed first batch',
    file: 'src/listeners/kafka/produce-submission.js',
    find: 'this.owner.mayBeFirst(this.at(slot))',
    replace: 'true',
    judge: { file: RECORD_TESTS, test: 'cannot overtake' },
  },
  {
    name: 'an uncompressed batch overtakes a compressed one',
    file: 'src/listeners/kafka/produce-pipeline.js',
    find: 'this.submitted !== undefined || ',
    replace: '',
    judge: { file: RECORD_TESTS, test: 'pipelined batches' },
  },
  {
    name: 'the leader does not read history from other brokers',
    file: 'src/listeners/kafka/connection.js',
    find: "routing: 'remote-reads'",
    replace: 'routing: undefined',
    judge: { file: RECORD_TESTS, test: 'history, timestamps' },
  },
  {
    name: 'a new leader does not wait for the previous one',
    file: `${ORDERED}/partition-queue.js`,
    find: 'this.needsDrain(term, writes)',
    replace: 'false',
    judge: { file: MOVE_TESTS, test: 'keeps its order' },
  },
  {
    name: "a former leader forwards librdkafka's batches after a failed one",
    file: `${ORDERED}/partition-queue.js`,
    find: 'writes.connection.input.closeForResend()',
    replace: 'false',
    judge: { file: DRAIN_TESTS, test: 'crash has failed' },
  },
  {
    name: 'a drain ignores the batches that a stopping broker has refused',
    file: `${ORDERED}/drain-handler.js`,
    find: 'isNew = true',
    replace: 'isNew = false',
    judge: { file: DRAIN_TESTS, test: 'sends kcat to the new leader' },
  },
  {
    name: 'a drain ignores the requests that are still being read',
    file: `${ORDERED}/drain-handler.js`,
    find: 'writers.map((writer) => isRead(clock, writer, movedAtMs))',
    replace: '[]',
    judge: { file: MOVE_TESTS, test: 'has not read yet' },
  },
  {
    name: 'an earlier wait for the network counts for a later refresh',
    file: `${ORDERED}/drain-barrier.js`,
    find: 'startMs - usedMs < CONSECUTIVE_DRAIN_MS',
    replace: 'true',
    judge: { file: LATE_TESTS, test: 'in a later refresh' },
  },
  {
    name: 'each connection of a pool waits for the network',
    file: `${ORDERED}/partition-queue.js`,
    find: 'last?.epoch === epoch',
    replace: 'false',
    judge: { file: POOL_TESTS, test: 'one call of a pool' },
  },
  {
    name: 'the connections of a pool overtake each other',
    file: `${ORDERED}/ordered-writes.js`,
    find: 'writes.pooled ?? writes',
    replace: 'writes',
    judge: { file: POOL_TESTS, test: 'acks=0' },
  },
  {
    name: 'the drain of one process counts for another on its host',
    file: `${ORDERED}/drain-handler.js`,
    find: '< each.drainedMs',
    replace: '< Infinity',
    judge: { file: POOL_TESTS, test: 'a second process' },
  },
  {
    name: 'a busy consumer is served at each fetch once it seemed to have discarded a response',
    file: `${ORDERED}/handover.js`,
    find: 'deliveries.hasDelivered(runtime, position)',
    replace: 'false',
    judge: { file: HANDOVER_TESTS, test: 'ever more rarely' },
  },
  {
    name: 'a resize does not wait for a new leader',
    file: 'src/broker/coordinator/resize/resizer.js',
    find: 'hasMovedSince(parent, sinceMs))',
    replace: 'false)',
    judge: { file: MOVE_TESTS, test: 'has just left' },
  },
  {
    name: 'two drains wait for each other',
    file: `${ORDERED}/drain-handler.js`,
    find: ' || givesWay()',
    replace: '',
    judge: { file: DRAIN_TESTS, test: 'only briefly' },
  },
  {
    name: 'a redirect counts towards the time-out of a much later one',
    file: `${ORDERED}/partition-queue.js`,
    find: '{ count: 0, sinceMs: clock.monotonic(), segment }',
    replace: '{ count: 1, sinceMs: 0, segment }',
    judge: { file: MOVE_TESTS, test: 'leaves again' },
  },
  {
    name: 'a broker refuses a batch before it has applied the move to it',
    file: `${ORDERED}/partition-queue.js`,
    find: 'this.hasCurrentMetadata = this.leads',
    replace: 'this.hasCurrentMetadata = true',
    judge: { file: MOVE_TESTS, test: 'has not applied its move' },
  },
  {
    name: 'a stopping broker discards the requests of a producer with acks=0',
    file: 'src/listeners/kafka/connection.js',
    find: 'isProduce && hasNoAcks(frame)',
    replace: 'false',
    judge: { file: MOVE_TESTS, test: 'before it saw the close' },
  },
  {
    name: 'a broker that is cut off lists only itself',
    file: 'src/broker/service/cluster-service.js',
    find: '!trustsGossip',
    replace: 'false',
    judge: { file: CUT_OFF_TESTS, test: 'that start later' },
  },
  {
    name: 'a broker that is cut off keeps the connection of a producer',
    file: 'src/listeners/kafka/cut-off.js',
    find: 'key === PRODUCE.key ||',
    replace: '',
    judge: { file: CUT_OFF_TESTS, test: 'neither controller nor coordinator' },
  },
  {
    name: 'a broker that is cut off keeps a connection that gets no records',
    file: 'src/listeners/kafka/cut-off.js',
    find: 'this.now() - this.progressMs >= CUT_OFF_READER_MS',
    replace: 'false',
    judge: { file: CUT_OFF_TESTS, test: 'that start later' },
  },
  {
    name: 'a broker keeps a connection to which it gives stale metadata',
    file: 'src/listeners/kafka/cut-off.js',
    find: "response === 'stale' ||",
    replace: '',
    judge: { file: CUT_OFF_TESTS, test: 'quorum of other shards' },
  },
  {
    name: 'a survivor disconnects a slow reader',
    file: 'src/listeners/kafka/cut-off.js',
    find: 'key === METADATA.key && this.isReading',
    replace: 'false',
    judge: { file: CUT_OFF_TESTS, test: 'a survivor' },
  },
  {
    name: 'a broker that has lost only the shard leader counts as cut off',
    file: 'src/broker/metadata/shards/quorum-contact.js',
    find: '2 * heard.length > voters.length',
    replace: 'false',
    judge: { file: 'test/integration/server/cut-off.test.js', test: 'lost only the leader' },
  },
]
