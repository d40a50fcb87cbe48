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
    find: '.firstOffsets]) + length',
    replace: '.firstOffsets])',
  },
  {
    name: 'trust the end of a survivor that had crashed earlier',
    file: 'src/core/metadata/recovery/topic-plan.js',
    find: 'else if (!hasQuorum || ',
    replace: 'else if (later.length > 0 || ',
  },
  {
    name: "leave no gap after a survivor's copy",
    file: 'src/core/metadata/recovery/gaps.js',
    find: ' + gap.length',
    replace: '',
  },
  {
    name: 'truncate a longer copy of an open segment',
    file: 'src/core/metadata/recovery/topic-plan.js',
    find: 'best.end < longest',
    replace: 'false',
  },
  {
    name: 'record a contact without a majority',
    file: 'src/broker/recovery/last-contact.js',
    find: 'await metadata.readBarrierOnAll();',
    replace: '',
  },
]
