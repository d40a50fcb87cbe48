// Bugs in src/broker/metadata/shards and the layers below it, which the cluster simulator must detect.

import type { JudgedMutation, Mutation } from './mutate.ts'

export const CLUSTER_MUTATIONS: readonly (Mutation | JudgedMutation)[] = [
  {
    name: 'serve a metadata read from the local replica without a read barrier',
    file: 'src/broker/metadata/shards/shards.js',
    find: 'return this.reads.readBarrier(shard);',
    replace: 'return Promise.resolve();',
  },
  {
    name: 'answer a proposal with a predicted result before it commits',
    file: 'src/broker/metadata/shards/shards.js',
    find: 'this.leaders.update(shard, message.leader);\n                return this.proposals.onResponse(message);',
    replace:
      'this.leaders.update(shard, message.leader);\n' +
      'if (message.refusal === undefined) {\n' +
      '  const id = proposalId(this.proposer, message.number);\n' +
      '  const pending = this.proposals.pending.get(id);\n' +
      '  if (pending === undefined) return undefined;\n' +
      '  const state = decodeSnapshot(encodeSnapshot(this.stateMachineOf(shard).state));\n' +
      '  const { result } = apply(state, decodeCommand(pending.command), state.appliedIndex + 1);\n' +
      '  return this.proposals.onApplied(id, result);\n' +
      '}\n' +
      'return this.proposals.onResponse(message);',
    also: {
      file: 'src/broker/metadata/shards/shards.js',
      find: "import { ShardCopies } from './shard-copies.js';",
      replace:
        "import { ShardCopies } from './shard-copies.js';\n" +
        "import { decodeCommand } from '../../../core/metadata/command-codec.js';\n" +
        "import { apply } from '../../../core/metadata/machine.js';\n" +
        "import { decodeSnapshot, encodeSnapshot } from '../../../core/metadata/snapshot.js';",
    },
  },
  {
    name: "answer a proposal with another proposal's result",
    file: 'src/broker/metadata/shards/proposals.js',
    find: 'const pending = this.pending.get(id);\n        if (pending === undefined)\n            return;\n        this.forget(id);',
    replace:
      'id = [...this.pending.keys()].find((one) => one !== id) ?? id;\n' +
      '        const pending = this.pending.get(id);\n        if (pending === undefined)\n            return;\n        this.forget(id);',
  },
  {
    name: 'accept a duplicate proposal',
    file: 'src/broker/metadata/shards/proposal-deduplicator.js',
    find: 'return number < state.below || state.taken.has(number);',
    replace: 'return false;',
  },
  {
    name: 'resend a proposal in a later term before its outcome is known',
    file: 'src/broker/metadata/shards/proposals.js',
    find: 'if (offered.term !== leader.term || offered.taken)',
    replace:
      'if (offered.term !== leader.term) pending.offered = { term: leader.term, times: 1, taken: false };\n' +
      '            else if (offered.taken)',
  },
  {
    name: 'send uncommitted entries in the metadata feed',
    file: 'src/broker/metadata/shards/raft-groups.js',
    find: 'replica.raft.appliedIndex, request',
    replace: 'replica.raft.log.lastIndex, request',
    also: {
      file: 'src/broker/metadata/shards/raft-groups.js',
      find: 'onAdvanced(replica, raft.appliedIndex, affected, this.now)',
      replace: 'onAdvanced(replica, raft.log.lastIndex, affected, this.now)',
    },
    // An entry that the feed has sent is lost afterwards in too few simulations.
    judge: {
      file: 'test/unit/broker/metadata/shards/feed.test.js',
      test: 'before it is committed',
    },
  },
  {
    name: 'apply metadata feed entries after a gap',
    file: 'src/broker/metadata/shards/feed-follower.js',
    find: 'if (first > stateMachine.appliedIndex + 1)',
    replace: 'if (false)',
  },
  {
    name: "forget the term and the vote in a shard's snapshot",
    file: 'src/broker/metadata/shards/records.js',
    find: 'hardState = read.hardState;',
    replace: '',
  },
  {
    name: 'do not rewrite the entries after a snapshot',
    file: 'src/broker/metadata/shards/raft-replica.js',
    find: 'this.append(rest);\n            return',
    replace: 'return',
  },
  {
    name: 'install a snapshot that is older than the applied state',
    file: 'src/broker/metadata/shards/shard-state-machine.js',
    find: 'if (index <= this.appliedIndex)\n            return;',
    replace: '',
    // A feed overtakes a snapshot in too few simulations.
    judge: { file: 'test/unit/broker/metadata/shards/feed.test.js', test: 'has overtaken' },
  },
  {
    name: 'release journal entries that an idle shard still needs',
    file: 'src/storage/journal/journal.js',
    find: 'needed = Math.min(needed, shard.first);',
    replace: 'if (shard.last + 20 > this.next) needed = Math.min(needed, shard.first);',
  },
]

/** What brokers tell one another is not looked at in that simulator; where it is, brokers have no clients. */
export const SHARDS_MUTATIONS: readonly Mutation[] = [
  {
    name: 'send Raft messages before the journal is synced',
    file: 'src/broker/metadata/shards/raft-scheduler.js',
    find: 'replica.busy = true;',
    replace: 'this.sendAll(replica, effects.messagesAfterSync);\n            replica.busy = true;',
  },
]
