// Planted bugs in pipelines and named producers.

import type { JudgedMutation } from './mutate.ts'

const POSITIONS = 'src/core/producers/source-positions.js'
const TESTS = 'test/integration/groups/exactly-once.test.js'

export const EXACTLY_ONCE_MUTATIONS: readonly JudgedMutation[] = [
  {
    name: "store the output of a partition's former owner",
    file: POSITIONS,
    find: 'if (isAfter(span.first, stored))',
    replace: 'if (true)',
    judge: { file: TESTS, test: 'a paused pipeline' },
  },
  {
    name: 'drop a batch that is only partly stored',
    file: POSITIONS,
    find: 'if (isAfter(span.last, stored))',
    replace: 'if (false)',
    judge: { file: TESTS, test: 'first part is already stored' },
  },
  {
    name: 'route replayed pipeline output to added partitions',
    file: 'src/client/pipeline/pipeline.js',
    find: 'pin?.topicId === view.topicId',
    replace: 'false',
    judge: { file: TESTS, test: 'added partitions' },
  },
  {
    name: 'drop the output of the records before a failure',
    file: 'src/client/pipeline/pipeline.js',
    find: 'await this.store(pending, work);\n                pending = [];',
    replace: 'pending = [];',
    judge: { file: 'test/integration/groups/failures.test.js', test: 'records before one' },
  },
  {
    name: 'send without checking whether a named producer is fenced',
    file: 'src/client/producer/sender.js',
    find: 'this.sendUnlessFenced(draft)',
    replace: 'this.send(draft)',
    judge: { file: TESTS, test: 'fences its predecessor' },
  },
]
