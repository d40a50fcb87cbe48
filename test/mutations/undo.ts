// Bugs in the undo window, which the undo simulator must detect.

import type { Mutation } from './mutate.ts'

const RULES = 'src/core/metadata/pending-removals.js'

export const UNDO_MUTATIONS: readonly Mutation[] = [
  {
    name: 'apply a mistaken policy during its window',
    file: RULES,
    find: 'keepingBoth(policyChange.previous, policy)',
    replace: 'policy',
  },
  {
    name: 'keep the mistaken policy after an undo',
    file: RULES,
    find: '? undonePolicy(topic) :',
    replace: '? topic.policy :',
  },
  {
    name: 'back up the mistaken policy',
    file: 'src/broker/object-storage/format/topic-cut.js',
    find: 'savedPolicy(topic)',
    replace: 'topic.policy',
  },
  {
    name: 'end a window before its deadline',
    file: 'src/broker/maintenance/removal-deadlines.js',
    find: '< deadlineMs - sinceMs',
    replace: '< 0',
  },
  {
    name: "take a producer's batch after an undo for a retry",
    file: 'src/broker/range/leader.js',
    find: 'mayHaveRestarted(topic, partition, verdict)',
    replace: 'false',
    also: {
      file: 'src/client/producer/sender.js',
      find: 'this.onTopicDeleted(topic, error)',
      replace: 'this.hooks.onTopicDeleted(topic, error)',
    },
  },
]
