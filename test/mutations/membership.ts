// Bugs in membership, the hash ring and shard rebalancing, which the membership simulator must detect.

import type { Mutation } from './mutate.ts'

export const MEMBERSHIP_MUTATIONS: readonly Mutation[] = [
  {
    name: 'rebalance shards before the hash ring is stable',
    file: 'src/broker/metadata/shards/shard-rebalancer.js',
    find: 'if (stableSince === undefined || now - stableSince < stableMs)\n            return;',
    replace: '',
    also: {
      file: 'src/broker/metadata/shards/shard-rebalancer.js',
      find: "this.registryLoaded !== 'yes' || this.isAwaitingBrokers(now)",
      replace: 'false',
    },
  },
  {
    name: 'treat brokers that have not joined yet as dead',
    file: 'src/broker/metadata/shards/shard-rebalancer.js',
    find: "this.registryLoaded !== 'yes' || this.isAwaitingBrokers(now)",
    replace: "this.registryLoaded !== 'yes'",
  },
  {
    name: 'promote a lagging learner to voter',
    file: 'src/core/raft/leader.js',
    find: 'if (!this.hasCaughtUp(node))\n            return false;',
    replace: '',
  },
  {
    name: 'keep removed brokers in their shards',
    file: 'src/broker/metadata/shards/shard-planner.js',
    find: "registry.nodes.get(node)?.role === 'member'",
    replace: 'registry.nodes.has(node)',
  },
  {
    name: 'never contact dead brokers again',
    file: 'src/core/swim/failure-detector.js',
    find: 'if (host.now < record.probeAt)',
    replace: 'if (true)',
  },
  {
    name: 'never refute a suspicion',
    file: 'src/core/swim/membership.js',
    find: 'this.raise(member.incarnation, {});',
    replace: '',
  },
  {
    name: 'accept an older incarnation',
    file: 'src/core/swim/order.js',
    find: 'a.incarnation - b.incarnation || RANK[a.state] - RANK[b.state]',
    replace: 'RANK[a.state] - RANK[b.state] || a.incarnation - b.incarnation',
  },
]
