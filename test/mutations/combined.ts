// Bugs in how retention, compaction and groups interact, and in transactions. Four of them were in release 0.1.0.

import { EARLY_GRANT, STALE_COMMIT } from './consumer-protocol.ts'
import type { JudgedMutation, Mutation } from './mutate.ts'

export const COMBINED_MUTATIONS: readonly (Mutation | JudgedMutation)[] = [
  {
    name: 'size retention drops segments until the topic is below its limit',
    judge: {
      file: 'test/integration/broker/maintenance/retention.test.js',
      test: 'newer segments reach the limit',
    },
    file: 'src/broker/maintenance/retention.js',
    find: 'newerBytes(range, index) >= ',
    replace: 'newerBytes(range, index - 1) > ',
  },
  {
    name: 'a limit per partition drops shared segments at once',
    file: 'src/broker/maintenance/retention.js',
    find: 'end <= start || hasShare(partition)',
    replace: 'true',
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
  {
    name: 'markers are sent before the prepare record commits',
    file: 'src/broker/transactions/coordinator.js',
    find: 'await this.append(command, user);',
    replace: `let isFirstRound = command.type === 'end';
      const once = () => [isFirstRound, (isFirstRound = false)][0];
      const header = { ...change.header, serial: state?.header.serial };
      void sendMarkers(this.deps, { partitions: new Map(), ...state, header }, once);
      await this.append(command, user);`,
  },
  {
    name: 'a new coordinator completes a transaction without resending its markers',
    file: 'src/broker/transactions/deadlines.js',
    find: 'if (isEnding(phase))\n                coordinator.finish(state);',
    replace: `if (isEnding(phase)) {
        const { transactionalId, serial } = state.header;
        if (!coordinator.endings.has(transactionalId))
          await coordinator.append({ type: 'complete', transactionalId, serial });
      }`,
  },
  {
    name: 'a new coordinator resends markers only when the id is used again',
    file: 'src/broker/transactions/deadlines.js',
    find: 'if (isEnding(phase))\n                coordinator.finish(state);',
    replace: 'if (isEnding(phase)) continue;',
  },
  {
    name: 'a fetch does not list an abort whose marker is in a later segment or fetch',
    file: 'src/broker/read/committed.js',
    find: 'met.has(each) || markers.has(each.markerOffset)',
    replace: 'markers.has(each.markerOffset)',
  },
  {
    name: "a listed abort covers the producer's earlier transactions too",
    file: 'src/broker/read/committed.js',
    find: 'aborts: aborts.sort(',
    replace: 'aborts: aborts.map((each) => ({ ...each, firstOffset: 0 })).sort(',
  },
  {
    name: 'an abort two pages after its records is not listed',
    file: 'src/core/producers/partition-transactions.js',
    find: '(this.pages[at - 1]?.laterFrom ?? 0) >= to',
    replace: '(this.pages[at - 1]?.offset ?? 0) >= to',
  },
  {
    name: 'an abort in a page after its records is not listed',
    file: 'src/core/producers/partition-transactions.js',
    find: '(this.pages[at - 1]?.laterFrom ?? 0) >= to',
    replace: 'this.pages[at].offset >= to',
  },
  {
    name: 'a group with pending offsets is served as stable',
    file: 'src/core/offsets/offset-store.js',
    find: 'Array.from(this.pending.of(group), ',
    replace: 'Array.from([], ',
  },
  {
    name: "an old epoch's EndTxn is accepted",
    file: 'src/core/transactions/rules.js',
    find: 'checkProducer(header, command);\n    const prepared',
    replace: 'const prepared',
  },
  {
    name: 'SDK: a late answer to a commit lowers the committed offset',
    judge: { file: 'test/integration/groups/transaction-loops.test.js', test: 'a late answer' },
    file: 'src/client/group/owned-partition.js',
    find: 'Math.max(this.committed, offset)',
    replace: 'offset',
  },
  {
    name: 'SDK: a read to the end stops at an open transaction',
    judge: { file: 'test/integration/reads/waiting.test.js', test: 'a read to the end says once' },
    file: 'src/client/consumer/end-offsets.js',
    find: "onOpenTransaction === 'stop'",
    replace: 'true',
  },
  {
    name: 'SDK: a fenced producer takes its id again once that has expired',
    file: 'src/client/transaction/coordinator-session.js',
    find: 'this.hasExpired(current, next)',
    replace: 'false',
  },
  {
    name: 'SDK: an idle producer lets its id expire',
    file: 'src/client/transaction/coordinator-session.js',
    find: '!this.isIdle || ',
    replace: 'true || ',
  },
  EARLY_GRANT,
  STALE_COMMIT,
]
