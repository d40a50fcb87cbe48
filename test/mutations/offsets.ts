// Planted bugs in committed offsets.

import type { JudgedMutation } from './storage.ts'

const RULES = 'src/core/offsets/rules.js'
const COORDINATOR = 'src/broker/offsets/offset-coordinator.js'
const STORE_TESTS = 'test/core/offsets/offset-store.test.js'

export const OFFSETS_MUTATIONS: readonly JudgedMutation[] = [
  {
    name: 'read the offset without waiting for the claim',
    file: COORDINATOR,
    find: "await this.append({ ...request, type: 'claim' });",
    replace:
      "const claimed = this.append({ ...request, type: 'claim' }); if (!(await this.load(request.group))) await claimed;",
    judge: { file: 'test/broker/offsets.test.js', test: 'still being replicated' },
  },
  {
    name: 'accept a commit with a stale epoch',
    file: RULES,
    find: 'if (epoch >= current)',
    replace: 'if (true)',
    judge: { file: STORE_TESTS, test: 'fences the previous owner' },
  },
  {
    name: 'let a delayed commit move the offset back',
    file: RULES,
    find: 'rewind || next.offset >= current.offset',
    replace: 'true',
    judge: { file: STORE_TESTS, test: 'moves back only' },
  },
  {
    name: 'give a recreated topic the offsets of its predecessor',
    file: RULES,
    find: 'function positionKey({ topicId, partition }) {',
    replace: 'function positionKey({ partition }, topicId) {',
    judge: { file: STORE_TESTS, test: 'another topic id' },
  },
]
