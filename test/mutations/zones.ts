// Bugs in voter placement, the margin and the probe, which the zones simulator must detect.

import type { Mutation } from './mutate.ts'

export const ZONES_MUTATIONS: readonly Mutation[] = [
  {
    name: 'give a zone the majority of a shard',
    file: 'src/model/cluster/ring.js',
    find: 'perZone === undefined',
    replace: 'true',
  },
  {
    name: 'count an unfinished copy',
    file: 'src/broker/margin/local-reports.js',
    find: '...repairs.incomplete(), ',
    replace: '',
  },
  {
    name: 'report caught up before the promotion to voter',
    file: 'src/core/margin/catch-up.js',
    find: 'moving.length > 0',
    replace: 'false',
    also: { file: 'src/core/margin/catch-up.js', find: 'weak.length > 0', replace: 'false' },
  },
  {
    name: 'take the votes of a draining broker without a successor',
    file: 'src/broker/metadata/shards/shard-planner.js',
    find: 'drainsKeepVotes(registry)',
    replace: 'false',
  },
  {
    name: 'never open a segment on a draining broker',
    file: 'src/model/cluster/condition.js',
    find: "return this.role === 'draining' || (",
    replace: 'return (',
  },
]
