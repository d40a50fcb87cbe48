// Mutations that let a replaced leader answer from its own state, or trust a lease.

import { GROUPS, type Judge } from './judges.ts'
import type { JudgedMutation } from './mutate.ts'

function replaced(test: string): Judge {
  return { file: 'test/integration/broker/failover/replaced-leader.test.js', test }
}

const RECORDS = replaced('replaced leader with a lease answers nothing about records')
const CURSOR = 'src/broker/read/cursor.js'
const SYSTEM_TOPICS = 'src/broker/system/system-topics.js'
const BARRIER = 'src/broker/range/barrier.js'

export const BARRIER_MUTATIONS: readonly JudgedMutation[] = [
  {
    name: 'trust the lease of a range instead of any barrier',
    judge: GROUPS,
    file: BARRIER,
    find: 'leader.replica.open.replicas.length > 1 || mayBeSealed(leader)',
    replace: 'mayBeSealed(leader)',
  },
  {
    name: 'pass a barrier although the replica has not followed the metadata',
    judge: replaced('replaced leader that is stopping'),
    file: BARRIER,
    find: 'topic === undefined || !lagsBehind(replica, topic)',
    replace: 'true',
  },
  {
    name: "answer a metadata read from the shard leader's lease",
    judge: replaced('shard leader with a lease'),
    file: 'src/core/raft/leader.js',
    find: 'if (this.termBegun && this.isSoleVoter()) {',
    replace: 'if (this.termBegun && this.holdsLease(this.host.now)) {',
  },
  {
    name: 'give an end offset without a barrier',
    judge: RECORDS,
    file: CURSOR,
    find: 'await this.takeBarrier(replica.role);',
    replace: "this.barrier = 'passed';",
  },
  {
    name: 'refuse an offset beyond the end without a barrier',
    judge: RECORDS,
    file: CURSOR,
    find: 'undefined : this.takeBarrier(leader);',
    replace: "undefined : void (this.barrier = 'passed');",
  },
  {
    name: 'find no record for a time although the barrier has failed',
    judge: RECORDS,
    file: 'src/broker/read/offsets.js',
    find: 'if (endError !== undefined)\n        throw endError;\n    // No match',
    replace: '// No match',
  },
  {
    name: "list a partition's producers without a barrier",
    judge: RECORDS,
    file: 'src/broker/service/local-partitions.js',
    find: "await this.findOffset(topicId, partition, 'latest');",
    replace: '',
  },
  {
    name: 'refuse a sequence number without a barrier',
    judge: RECORDS,
    file: 'src/broker/range/leader.js',
    find: 'if (isFinalRefusal(verdict) && needsBarrier(this))',
    replace: 'if (false)',
  },
  {
    name: 'find no hanging transaction without a barrier',
    judge: RECORDS,
    file: 'src/broker/transactions/marker-writer.js',
    find: 'needsBarrier(leader) ?',
    replace: 'false ?',
  },
  {
    name: 'answer acks=1 early in an unmarked segment',
    judge: RECORDS,
    file: 'src/broker/range/leader.js',
    find: 'open.leaderAcks === true && ',
    replace: '',
  },
  {
    name: 'read a system topic without a barrier',
    judge: replaced('replaced leader with a lease answers nothing about groups'),
    file: SYSTEM_TOPICS,
    find: 'needsBarrier(leader) ?',
    replace: 'false ?',
  },
  {
    name: 'answer a Kafka commit that appends nothing without a barrier',
    judge: replaced('replaced leader with a lease answers nothing about groups'),
    file: 'src/broker/groups/kafka/commits.js',
    find: 'deps.store.decide(request.group, () => checkAndCommit(deps, request, by))',
    replace: 'checkAndCommit(deps, request, by)',
  },
  {
    name: "give a transaction's state without a barrier",
    judge: replaced('replaced leader with a lease answers nothing about transactions'),
    file: SYSTEM_TOPICS,
    find: 'await confirm();\n        return result;',
    replace: 'return result;',
  },
  {
    name: 'fence a transactional producer without a barrier',
    judge: replaced('replaced leader with a lease answers nothing about transactions'),
    file: SYSTEM_TOPICS,
    find: 'if (error instanceof EastGuardError && !error.retriable)',
    replace: 'if (false)',
  },
  {
    name: 'keep a decision although the barrier shows another leader',
    judge: replaced('barrier passes answers nothing about transactions'),
    file: BARRIER,
    find: 'if (!leader.stillLeads() || replica.key.segment > first + 1)',
    replace: 'if (false)',
  },
]
