// Bugs in the moves of sealed segments, which the history simulator must detect.

import type { Mutation } from './mutate.ts'

export const HISTORY_MUTATIONS: readonly Mutation[] = [
  {
    name: 'drop a removed broker before its replacement is complete',
    file: 'src/core/segment/sealed-segment-reconciler.js',
    find: 'this.added.includes(node) || this.inspections.hasAnswered(node)',
    replace: 'false',
  },
  {
    name: 'read every copy before a removed broker is dropped',
    file: 'src/core/segment/sealed-segment-reconciler.js',
    find: "candidates.conditionOf(node).role === 'removed'",
    replace: 'false',
  },
  {
    name: 'move the whole history at once',
    file: 'src/broker/coordinator/sealed-reconcile-queue.js',
    find: 'LARGE_RUNNING_MAX = 8',
    replace: 'LARGE_RUNNING_MAX = 800',
  },
  {
    name: 'copy the history during a reboot',
    file: 'src/core/segment/history.js',
    find: 'brokers.expectedBack(node)',
    replace: 'false',
  },
  {
    name: 'let a repair fill the disks',
    file: 'src/core/segment/sealed-segment-reconciler.js',
    find: '!isHistory(segment)',
    replace: 'true',
  },
  {
    name: 'drop the new copy instead of the one on the full disk',
    file: 'src/broker/coordinator/placement/cluster-disks.js',
    find: 'return [node];',
    replace: 'return spare;',
  },
]
