// Bugs in deduplication that the scenario `webhooks` must find.

import type { Mutation } from './mutate.ts'

export const WEBHOOK_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a leader ignores the ids of uncommitted entries',
    file: 'src/core/producers/deduplicator.js',
    find: 'this.uncommittedIds.get(key)',
    replace: 'undefined',
  },
  {
    name: 'a strict topic ignores the key',
    file: 'src/core/producers/id-keys.js',
    find: 'isStrict ? strictInput(record) : record.id',
    replace: 'record.id',
  },
  {
    name: 'a strict topic ignores the value',
    file: 'src/core/producers/deduplicator.js',
    find: 'first.valueHash !== valueHash',
    replace: 'false',
  },
  {
    name: 'a split drops the ids',
    file: 'src/core/producers/range-state.js',
    find: '.within(from, to)',
    replace: '.within(from, from)',
  },
  {
    name: 'a merge drops the ids of its right range',
    file: 'src/core/producers/range-state.js',
    find: '.mergedWith(shifted)',
    replace: '.mergedWith(side === left ? shifted : NO_IDS)',
  },
  {
    name: 'the rest of a refused batch follows the later batches',
    file: 'src/client/producer/partition-queue.js',
    find: 'this.retries.unshift(next)',
    replace: '{ this.nextSequence = next.sequence; next.sequence = -1; this.closed.push(next) }',
  },
]
