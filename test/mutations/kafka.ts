// Planted bugs in the Kafka listener's ordering and idempotence rules.

import type { JudgedMutation } from './storage.ts'

const RECORD_TESTS = 'test/integration/listeners/kafka/records.test.js'

export const KAFKA_MUTATIONS: readonly JudgedMutation[] = [
  {
    name: 'a batch overtakes a failed first batch',
    file: 'src/listeners/kafka/produce-pipeline.js',
    find: '!this.gaps.isAfterGap(at(slot), this.now())',
    replace: 'true',
    judge: { file: RECORD_TESTS, test: 'cannot overtake' },
  },
  {
    name: 'an uncompressed batch overtakes a compressed one',
    file: 'src/listeners/kafka/produce-pipeline.js',
    find: ' && this.submitted === undefined',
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
]
