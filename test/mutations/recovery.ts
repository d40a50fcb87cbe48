// Bugs in the recovery from a lost majority, which the recovery simulator must detect.

import type { Mutation } from './mutate.ts'

export const RECOVERY_MUTATIONS: readonly Mutation[] = [
  {
    name: 'choose the less advanced survivor',
    file: 'src/core/metadata/recovery/shard-plan.js',
    find: 'sorted.findLast(',
    replace: 'sorted.find(',
  },
  {
    name: 'accept a lost voter that returns',
    file: 'src/server/startup/metadata.js',
    find: 'const isBanned = (node) =>',
    replace: 'const isBanned = (node) => true ? false :',
  },
  {
    name: 'collect a segment that is newer than the metadata',
    file: 'src/broker/maintenance/recovery.js',
    find: 'metadata.isCollectionSuspended',
    replace: 'false',
  },
  {
    name: 'reuse a block of producer ids',
    file: 'src/core/metadata/recovery/shard-plan.js',
    find: '+= PRODUCER_ID_GAP',
    replace: '+= 0',
  },
  {
    name: 'reuse the offsets of a lost open segment',
    file: 'src/core/metadata/recovery/topic-plan.js',
    find: 'used + OFFSET_GAP',
    replace: 'used',
  },
]
