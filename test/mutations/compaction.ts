// Bugs in compaction (docs/internals/compaction.md).

import { COMPACTION } from './judges.ts'
import type { JudgedMutation } from './storage.ts'

export const COMPACTION_MUTATIONS: readonly JudgedMutation[] = [
  {
    name: 'a tombstone dropped early',
    judge: COMPACTION,
    file: 'src/broker/compaction/plan.js',
    find: '>= deleteRetentionMs',
    replace: '>= 0',
  },
  {
    name: 'a switch before the copies are durable',
    judge: COMPACTION,
    file: 'src/broker/compaction/replica.js',
    find: 'await this.context.store.flush();',
    replace: '',
  },
  {
    name: 'an old generation resurrected by a broker that is cut off',
    judge: { file: 'test/broker/compaction/cluster.test.js', test: 'cut off' },
    file: 'src/broker/read/cursor.js',
    find: 'this.refreshGenerations()',
    replace: 'undefined',
  },
  {
    name: 'an old generation left on disk',
    judge: COMPACTION,
    file: 'src/core/metadata/lookup.js',
    find: 'generation < nextGeneration',
    replace: 'false',
  },
  {
    name: 'keys compared by hash only',
    judge: { file: 'test/broker/compaction/cleaner.test.js', test: 'plain map' },
    file: 'src/broker/compaction/key-map.js',
    find: 'this.hasKeyAt(at, key)',
    replace: 'true',
  },
]
