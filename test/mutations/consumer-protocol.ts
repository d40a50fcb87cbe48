// Bugs in Kafka's consumer group protocol.

import type { Mutation } from './mutate.ts'

const CORE = 'src/core/kafka-group/consumer'
const BROKER = 'src/broker/groups/kafka'

export const EARLY_GRANT: Mutation = {
  name: 'a partition is granted before its owner has released it',
  file: `${CORE}/members.js`,
  find: 'if (this.owners.has(key))',
  replace: 'if (this.owners.get(key)?.assigned.has(key))',
}

export const STALE_COMMIT: Mutation = {
  name: 'a commit with a stale epoch is accepted',
  file: `${CORE}/offset-checks.js`,
  find: 'return hasOwnedAll ?',
  replace: 'return true ?',
}

export const CONSUMER_PROTOCOL_MUTATIONS: readonly Mutation[] = [
  EARLY_GRANT,
  STALE_COMMIT,
  {
    name: 'a heartbeat with a stale epoch is accepted',
    file: `${CORE}/heartbeat.js`,
    find: 'memberEpoch === member.previousEpoch &&',
    replace: '',
  },
  {
    name: 'a member that has missed a response is fenced',
    file: `${CORE}/heartbeat.js`,
    find: 'if (hasMissedResponse)',
    replace: 'if (false)',
  },
  {
    name: 'a static member is replaced although it has not left',
    file: `${CORE}/heartbeat.js`,
    find: 'sameInstance.epoch === STATIC_LEAVE_EPOCH ||',
    replace: 'true ||',
  },
  {
    name: 'an assignment is sent before it is stored',
    file: `${BROKER}/loaded-group.js`,
    find: 'this.isSaving = true;',
    replace: 'this.isSaving = true; if (core.consumer) for (const release of results) release();',
  },
  {
    name: 'a conversion forgets the partitions that a cooperative member has yet to release',
    file: `${CORE}/conversion.js`,
    find: 'revoking: granted(revoking),',
    replace: 'revoking: [],',
  },
  {
    name: "a new coordinator does not adopt a member's unstored epoch",
    file: `${CORE}/members.js`,
    find: 'epoch > member.epoch && epoch <= member.unstoredEpochMax',
    replace: 'false',
  },
  {
    name: 'a coordinator that returns goes on with what it has in memory',
    file: `${BROKER}/leader-changes.js`,
    find: 'changes.length > 0',
    replace: 'false',
  },
  {
    name: 'a commit is not checked again at its append',
    file: `${BROKER}/commits.js`,
    find: 'isConsumer || request.groupInstanceId !== null ? checkAgain : undefined',
    replace: 'undefined',
  },
  {
    name: 'a conversion forgets partitions that the coordinator does not know yet',
    file: `${CORE}/conversion.js`,
    find: 'partitions.map((each) => keyOf(topic.topicId, each))',
    replace: 'partitions.filter((p) => p < topic.partitions).map((p) => keyOf(topic.topicId, p))',
  },
  {
    name: 'a new coordinator believes its own metadata that a topic is gone',
    file: `${BROKER}/subscription-resolver.js`,
    find: 'await changes.catchUp(losses);',
    replace: '',
  },
  {
    name: 'a group with only classic members never becomes classic again',
    file: 'src/core/kafka-group/kafka-group.js',
    find: 'members.classicCount < members.size',
    replace: 'true',
  },
]
