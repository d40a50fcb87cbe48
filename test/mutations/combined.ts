// Bugs in how retention, compaction and groups interact, and in transactions. The first four were in release 0.1.0.

import type { Mutation } from './storage.ts'

export const COMBINED_MUTATIONS: readonly Mutation[] = [
  {
    name: 'size retention drops segments until the topic is below its limit',
    file: 'src/broker/maintenance/retention.js',
    find: 'newerBytes(range, index) >= retentionBytes',
    replace: 'newerBytes(range, index - 1) > retentionBytes',
  },
  {
    name: 'retention deletes a compacted segment that its proposer did not see',
    file: 'src/core/metadata/retention.js',
    find: 'named?.has(storageNumber(segment)) === false',
    replace: 'false',
  },
  {
    name: "each member resolves from: 'latest' for itself",
    file: 'src/client/group/group-start.js',
    find: 'const started = await this.startOnce(topic, deadline);',
    replace: 'const started = false;',
  },
  {
    name: 'a position that moves without a delivery is forgotten',
    file: 'src/client/group/topic-reader.js',
    find: 'this.consumer !== consumer || reading === undefined',
    replace: 'true',
  },
  {
    name: "a leader does not check that a first batch's partition is in the transaction",
    file: 'src/broker/transactions/coordinator.js',
    find: 'return verify(state, producer, partitions);',
    replace: 'return (state?.header.version ?? 0) + 1;',
  },
  {
    name: 'compaction keeps aborted records',
    file: 'src/broker/compaction/job.js',
    find: 'committedEntries(entries, outcomes)',
    replace: 'committedEntries(entries, { ...outcomes, aborts: [] })',
  },
  {
    name: 'a split drops open transactions and aborts',
    file: 'src/core/producers/sections.js',
    find: 'if (partition < from || partition >= to)\n                continue;',
    replace: 'if (partition < from || partition >= to || type.id === 4) continue;',
  },
]
