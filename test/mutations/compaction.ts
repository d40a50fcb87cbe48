// Bugs in compaction (docs/internals/storage.md#compaction).

import { COMPACTION } from './judges.ts'
import type { JudgedMutation } from './mutate.ts'

export const COMPACTION_MUTATIONS: readonly JudgedMutation[] = [
  {
    name: 'drop a tombstone before its retention has passed',
    judge: COMPACTION,
    file: 'src/broker/compaction/plan.js',
    find: '>= deleteRetentionMs',
    replace: '>= 0',
  },
  {
    name: 'switch to a compacted generation before its replicas are durable',
    judge: COMPACTION,
    file: 'src/broker/compaction/replica.js',
    find: 'await this.context.store.flush();',
    replace: '',
  },
  {
    name: 'serve an old generation from an isolated broker',
    judge: { file: 'test/integration/broker/compaction/cluster.test.js', test: 'cut off' },
    file: 'src/broker/read/cursor.js',
    find: 'this.refreshGenerations()',
    replace: 'undefined',
  },
  {
    name: 'leave a replaced generation on disk',
    judge: COMPACTION,
    file: 'src/core/metadata/lookup.js',
    find: 'generation < nextGeneration',
    replace: 'false',
  },
  {
    name: 'compare keys by hash only',
    judge: { file: 'test/unit/broker/compaction/cleaner.test.js', test: 'plain map' },
    file: 'src/broker/compaction/key-map.js',
    find: 'this.hasKeyAt(at, key)',
    replace: 'true',
  },
  {
    name: "send a compacted segment's stored leader epoch to Kafka clients",
    judge: {
      file: 'test/integration/listeners/kafka/compacted-fetch.test.js',
      test: '0.1.0 combines',
    },
    file: 'src/listeners/kafka/epochs.js',
    find: 'last.segment.generation === undefined',
    replace: 'true',
  },
  {
    name: 'lower the leader epoch when compacting after a merge',
    judge: {
      file: 'test/integration/listeners/kafka/compacted-fetch.test.js',
      test: 'merged and compacted',
    },
    file: 'src/broker/compaction/filter.js',
    find: 'Math.max(this.epoch, leaderEpoch(batch))',
    replace: 'this.epoch',
  },
  {
    name: 'send empty batches to Kafka clients',
    judge: {
      file: 'test/integration/listeners/kafka/compacted-fetch.test.js',
      test: 'no empty batch',
    },
    file: 'src/listeners/kafka/fetched-batches.js',
    find: 'recordCount(batch) > 0',
    replace: 'true',
  },
  {
    name: "remove a partition's last record in compaction",
    judge: {
      file: 'test/integration/listeners/kafka/compacted-fetch.test.js',
      test: 'last record',
    },
    file: 'src/broker/compaction/filter.js',
    find: 'offset === dirtyEnd - 1',
    replace: 'false',
  },
  {
    name: "change a batch's snappy framing in compaction",
    judge: { file: 'test/integration/listeners/kafka/compacted.test.js', test: 'in each codec' },
    file: 'src/broker/compaction/filter.js',
    find: '!isXerialFrame(recordsSection(batch))',
    replace: 'false',
  },
  {
    name: 'stop a read at its original end offset after compaction has passed it',
    judge: {
      file: 'test/integration/broker/compaction/slow-readers.test.js',
      test: 'overwritten meanwhile',
    },
    file: 'src/client/consumer/read-to-end.js',
    find: 'isOvertaken ? after : undefined',
    replace: 'undefined',
  },
  {
    name: 'do not reload a table that may have missed an expired tombstone',
    judge: { file: 'test/integration/broker/compaction/slow-readers.test.js', test: 'cut off' },
    file: 'src/client/table/follower.js',
    find: 'hasGap && ',
    replace: 'false && ',
  },
]
