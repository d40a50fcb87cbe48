// Mutations that break Raft rules. The simulation in test/unit/core/raft must detect them.

import type { Mutation } from './mutate.ts'

export const RAFT_MUTATIONS: readonly Mutation[] = [
  {
    name: 'vote twice in a term',
    file: 'src/core/raft/raft.js',
    find: 'this.vote === undefined || this.vote === from',
    replace: 'true',
  },
  {
    name: 'forget the vote after a restart',
    file: 'src/core/raft/raft.js',
    find: 'this.vote = restored.hardState.vote;',
    replace: '',
  },
  {
    name: 'vote right after a restart',
    file: 'src/core/raft/raft.js',
    find: 'this.leaderContactAt = now;\n        this.resetElectionTimer();\n        // A sole voter',
    replace:
      'this.leaderContactAt = Number.NEGATIVE_INFINITY;\n        this.resetElectionTimer();\n        // A sole voter',
  },
  {
    name: "commit by counting an older term's entries",
    file: 'src/core/raft/leader.js',
    find: ' || log.term(index) !== term',
    replace: '',
  },
  {
    name: 'acknowledge before the sync',
    file: 'src/core/raft/raft.js',
    find: 'this.answerAfterSync(from, round, { ok: true, match });\n    }\n    truncate',
    replace: 'this.answer(from, round, { ok: true, match });\n    }\n    truncate',
  },
  {
    name: 'apply entries beyond the commit index',
    file: 'src/core/raft/raft.js',
    find: 'const to = Math.min(this.commit, this.synced);',
    replace: 'const to = this.synced;',
  },
  {
    name: 'count a learner in the quorum',
    file: 'src/core/raft/members.js',
    find: 'const values = members.voters.map(valueOf)',
    replace: 'const values = [...members.voters, ...members.learners].map(valueOf)',
  },
  {
    name: 'change membership before an entry of the current term',
    file: 'src/core/raft/leader.js',
    find: "if (!this.termBegun)\n            return 'term-not-begun';",
    replace: '',
  },
  {
    name: 'serve a read without asking a quorum',
    file: 'src/core/raft/leader.js',
    find: 'if (this.termBegun && this.isSoleVoter()) {',
    replace: 'if (this.termBegun) {',
  },
  {
    name: 'keep leading after a leadership transfer',
    file: 'src/core/raft/leader.js',
    find: 'the lease is no longer valid.\n        this.host.stepDown();',
    replace: 'the lease is no longer valid.\n        this.transfer = undefined;',
  },
  {
    name: 'install a snapshot without its membership',
    file: 'src/core/raft/log.js',
    find: 'this.history = [{ index: snapshot.index, members: snapshot.members }];',
    replace: 'this.history = [{ index: snapshot.index, members: this.members }];',
  },
  {
    name: 'discard the entries after a snapshot that matches the log',
    file: 'src/core/raft/raft.js',
    find: 'if (this.log.term(index) === snapshotTerm)\n            this.commitTo(index);',
    replace: '',
  },
  {
    name: 'change members again before the last change has committed',
    file: 'src/core/raft/leader.js',
    find: "if (log.membersIndex > commit)\n            return 'change-under-way';",
    replace: '',
  },
  {
    name: 'promote a learner that lags',
    file: 'src/core/raft/leader.js',
    find: 'if (!this.hasCaughtUp(node))\n            return false;',
    replace: '',
  },
  {
    name: 'promote the first learner of a lone voter when no second has caught up',
    file: 'src/core/raft/leader.js',
    find: 'voters.length > 1 ||',
    replace: 'true ||',
  },
  {
    name: 'grant votes despite recent contact with a leader',
    file: 'src/core/raft/raft.js',
    find: 'return this.now - this.leaderContactAt < this.options.electionTimeoutMs && !this.isSoleVoter();',
    replace: 'return false;',
  },
  {
    name: 'skip pre-vote and grant votes despite recent contact with a leader',
    file: 'src/core/raft/raft.js',
    find: 'return this.now - this.leaderContactAt < this.options.electionTimeoutMs && !this.isSoleVoter();',
    replace: 'return false;',
    also: {
      file: 'src/core/raft/raft.js',
      find: "this.campaign('pre-candidate', this.isLeaderDown);",
      replace: "this.campaign('candidate', false);",
    },
  },
  {
    name: 'keep leading without a quorum',
    file: 'src/core/raft/leader.js',
    find: 'if (now - this.quorumRoundBegan() >= electionTimeoutMs + graceMs && !this.isSoleVoter()) {',
    replace: 'if (false) {',
  },
  {
    name: 'read before an entry of the current term has committed',
    file: 'src/core/raft/leader.js',
    find: 'if (this.termBegun && this.isSoleVoter()) {',
    replace: 'if (!this.termBegun || this.isSoleVoter()) {',
  },
  {
    name: 'let a lone voter answer a read before an entry of its own term',
    file: 'src/core/raft/leader.js',
    find: 'if (this.termBegun && this.isSoleVoter()) {',
    replace: 'if (this.isSoleVoter()) {',
  },
  {
    name: 'ignore vote requests unless the local membership lists this node as a voter',
    file: 'src/core/raft/raft.js',
    find: 'const { from, pre, term, transfer, lastIndex, lastTerm } = message;',
    replace:
      'const { from, pre, term, transfer, lastIndex, lastTerm } = message;\n' +
      '        if (!isVoter(this.members, this.id)) return;',
  },
  {
    name: 'delete the term and the vote of a removed member',
    file: 'test/unit/core/raft/driver.js',
    find: 'return raft.retainedHardState;',
    replace: 'return { ...raft.retainedHardState, term: 0, vote: undefined };',
  },
  {
    name: 'forget where the log of a removed member ended',
    file: 'test/unit/core/raft/driver.js',
    find: 'return raft.retainedHardState;',
    replace: 'return { ...raft.retainedHardState, deletedUpTo: undefined };',
  },
  {
    name: 'vote under the old identity after a disk wipe',
    file: 'test/unit/core/raft/driver.js',
    find: 'this.disk = emptyDisk(another, NOBODY);',
    replace: 'this.disk = emptyDisk(this.disk.member, NOBODY);',
  },
  {
    name: 'match a proposal to its result by log index instead of id',
    file: 'test/unit/core/raft/driver.js',
    find: "return payload.kind === 'command' && waiting.has(payload.id) ? payload.id : undefined;",
    replace: 'return [...waiting].find(([, index]) => index === at)?.[0];',
  },
]
