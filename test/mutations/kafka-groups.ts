// Bugs in the Kafka group coordinator.

import type { Mutation } from './mutate.ts'

export const KAFKA_GROUP_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a group generation is issued before it is stored',
    file: 'src/broker/groups/kafka/loaded-group.js',
    find: 'this.isSaving = true;',
    replace: 'this.isSaving = true; for (const release of results) release();',
  },
  {
    name: 'saved members never expire after a fail-over',
    file: 'src/broker/groups/kafka/coordinator.js',
    find: 'if (members.length === 0)',
    replace: 'if (true)',
  },
  {
    name: 'a replaced static member is not fenced',
    file: 'src/core/kafka-group/members.js',
    find: 'member.profile.memberId === memberId',
    replace: 'true',
  },
  {
    name: 'a cooperative rejoin starts no rebalance',
    file: 'src/core/kafka-group/classic-group.js',
    find: 'sameProtocols(member.profile, request)',
    replace: 'true',
  },
]
