// A single-partition consume stream with a cursor controlled by the test.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Watcher } from '../../../../src/broker/common/sinks.ts'
import type { Cursor } from '../../../../src/broker/read/cursor.ts'
import { ConsumeStream } from '../../../../src/broker/read/stream.ts'
import { clientMemory } from '../../../support/broker/memory.ts'

test('a consume stream positioned past the high watermark of its replica waits and pushes nothing', () => {
  const waiting: Watcher[] = []
  let end = 5
  const cursor = {
    offset: 7,
    logStart: 0,
    isTopicDeleted: false,
    next: () => [],
    passed: () => {},
    committedEnd: () => end,
    watch: (watcher: Watcher) => void waiting.push(watcher),
    unwatch: () => {},
  }
  let pushes = 0
  const stream = new ConsumeStream([cursor as unknown as Cursor], 1000, undefined, {
    memory: clientMemory().charge('responses'),
    // An endless push loop would never return.
    get isBlocked() {
      return pushes >= 3
    },
    push: () => void pushes++,
    ended: () => {},
  })
  stream.start()
  assert.deepEqual({ pushes, waiting: waiting.length }, { pushes: 0, waiting: 1 })
  end = 6
  waiting.pop()?.wake()
  assert.deepEqual({ pushes, waiting: waiting.length }, { pushes: 0, waiting: 1 })
})
