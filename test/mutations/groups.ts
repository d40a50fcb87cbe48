// Bugs that the consumer group scenario or a test must find.

import type { JudgedMutation, Mutation } from './mutate.ts'

export const GROUP_MUTATIONS: readonly (Mutation | JudgedMutation)[] = [
  {
    name: 'read the committed offset before the partition claim commits',
    file: 'src/broker/groups/offset-coordinator.js',
    find: 'await this.append({ ...request, type });',
    replace: `const early = await this.read(request.group, (state) => request.partitions.map((each) => positionOf(state, each)));
      await this.append({ ...request, type });
      return this.read(request.group, (state) => ({ incarnation: state.header.incarnation, offsets: early }));`,
  },
  {
    name: 'accept an offset commit with a stale epoch',
    file: 'src/core/offsets/rules.js',
    find: 'if (epoch >= current)',
    replace: 'if (true)',
  },
  {
    name: 'evict members during a broker fail-over',
    judge: { file: 'test/unit/core/group/liveness.test.js', test: 'an outage of the log' },
    file: 'src/core/group/liveness.js',
    find: 'sinceMs + excusedMs',
    replace: 'sinceMs',
  },
  {
    name: 'deliver records after the session has expired',
    file: 'src/core/group/liveness.js',
    find: 'sentMs + this.leaseMs',
    replace: 'sentMs + 1e6',
  },
  {
    // A topic id starts with the hash of the topic's name.
    name: 'keep an offset across topic recreation',
    file: 'src/core/offsets/rules.js',
    find: 'function positionKey({ topicId, partition }) {',
    replace: 'function positionKey({ topicId, partition }) { topicId = topicId.slice(0, 4);',
  },
  {
    name: "let each member resolve 'latest' for itself",
    judge: { file: 'test/integration/groups/start-offsets.test.js', test: 'new pattern match' },
    file: 'src/client/group/group-start.js',
    find: '!started || metadata === NOT_STARTED',
    replace: 'true',
  },
  {
    name: 'commit past an unfinished deferred record',
    file: 'src/client/group/owned-partition.js',
    find: 'first?.offset ?? this.progress?.firstUnfinished ?? Infinity',
    replace: 'Infinity',
  },
]
