// Bugs in compaction (docs/internals/compaction.md).

import { COMPACTION } from './judges.ts'
import type { JudgedMutation } from './storage.ts'

export const COMPACTION_MUTATIONS: readonly JudgedMutation[] = [
  {
    name: 'a tombstone dropped early',
    judge: COMPACTION,
    file: 'src/broker/compaction/plan.js',
    find: '>= deleteRetentionMs',
    replace: '>= 0',
  },
  {
    name: 'a switch before the copies are durable',
    judge: COMPACTION,
    file: 'src/broker/compaction/replica.js',
    find: 'await this.context.store.flush();',
    replace: '',
  },
  {
    name: 'an old generation resurrected by a broker that is cut off',
    judge: { file: 'test/integration/broker/compaction/cluster.test.js', test: 'cut off' },
    file: 'src/broker/read/cursor.js',
    find: 'this.refreshGenerations()',
    replace: 'undefined',
  },
  {
    name: 'an old generation left on disk',
    judge: COMPACTION,
    file: 'src/core/metadata/lookup.js',
    find: 'generation < nextGeneration',
    replace: 'false',
  },
  {
    name: 'keys compared by hash only',
    judge: { file: 'test/unit/broker/compaction/cleaner.test.js', test: 'plain map' },
    file: 'src/broker/compaction/key-map.js',
    find: 'this.hasKeyAt(at, key)',
    replace: 'true',
  },
  {
    name: 'the stored epoch of a compacted segment sent to Kafka clients',
    judge: {
      file: 'test/integration/listeners/kafka/compacted-fetch.test.js',
      test: '0.1.0 combines',
    },
    file: 'src/listeners/kafka/epochs.js',
    find: 'generation === undefined',
    replace: 'true',
  },
  {
    name: 'an epoch lowered by compaction after a merge',
    judge: {
      file: 'test/integration/listeners/kafka/compacted-fetch.test.js',
      test: 'merged and compacted',
    },
    file: 'src/broker/compaction/filter.js',
    find: 'Math.max(this.epoch, leaderEpoch(batch))',
    replace: 'this.epoch',
  },
  {
    name: 'empty batches sent to Kafka clients',
    judge: {
      file: 'test/integration/listeners/kafka/compacted-fetch.test.js',
      test: 'no empty batch',
    },
    file: 'src/listeners/kafka/fetched-batches.js',
    find: 'recordCount(batch) > 0',
    replace: 'true',
  },
  {
    name: 'the last record removed',
    judge: {
      file: 'test/integration/listeners/kafka/compacted-fetch.test.js',
      test: 'last record',
    },
    file: 'src/broker/compaction/filter.js',
    find: 'offset === dirtyEnd - 1',
    replace: 'false',
  },
  {
    name: 'snappy framing changed',
    judge: { file: 'test/integration/listeners/kafka/compacted.test.js', test: 'in each codec' },
    file: 'src/broker/compaction/filter.js',
    find: '!isXerialFrame(stored)',
    replace: 'false',
  },
  {
    name: 'a read that stops at an end that compaction has passed',
    judge: {
      file: 'test/integration/broker/compaction/slow-readers.test.js',
      test: 'overwritten meanwhile',
    },
    file: 'src/client/consumer/read-to-end.js',
    find: 'isOvertaken ? after : undefined',
    replace: 'undefined',
  },
  {
    name: 'a table that misses an expired tombstone',
    judge: { file: 'test/integration/broker/compaction/slow-readers.test.js', test: 'cut off' },
    file: 'src/client/table/table.js',
    find: 'hasGap && ',
    replace: 'false && ',
  },
]
