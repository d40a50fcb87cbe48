import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Deque } from '../../../../src/base/collections/deque.ts'

test('a deque behaves like a bounded array while it fills, compacts and drains', () => {
  const queue = new Deque<number>(100)
  const model: number[] = []
  for (let i = 0; i < 3000; i++) {
    if (i % 300 < 150) {
      assert.equal(queue.push(i), model.length < 100)
      if (model.length < 100) model.push(i)
    } else if (i % 7 === 0) assert.equal(queue.pop(), model.pop())
    else assert.equal(queue.shift(), model.shift())
    assert.deepEqual([queue.size, queue.peek(), queue.at(3)], [model.length, model[0], model[3]])
  }
})
