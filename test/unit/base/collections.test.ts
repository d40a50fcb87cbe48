import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ChurnMap } from '../../../src/base/collections/churn-map.ts'
import { Deque } from '../../../src/base/collections/deque.ts'
import { LruMap } from '../../../src/base/collections/lru-map.ts'
import { RoundRobin } from '../../../src/base/collections/round-robin.ts'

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

test('an LRU map evicts in the order of use, and keeps the latest entry however heavy', () => {
  const evicted: string[] = []
  const map = new LruMap<string, number>(5, {
    weightOf: (n) => n,
    onEvict: (key) => evicted.push(key),
  })
  for (const key of ['a', 'b', 'a', 'c']) map.set(key, 2)
  assert.deepEqual([evicted, map.weight], [['b'], 4])
  map.set('d', 9)
  assert.deepEqual([evicted, map.get('d')], [['b', 'a', 'c'], 9])
})

test('members take turns, also while others are added and deleted', () => {
  const set = new RoundRobin<number>()
  for (const n of [1, 2, 3, 4, 5]) set.add(n)
  assert.deepEqual(set.next(2), [1, 2])
  set.delete(3)
  set.add(6)
  set.add(1)
  assert.deepEqual(set.next(2), [4, 5])
  assert.deepEqual(set.next(2), [6, 1])
  assert.deepEqual(set.next(9), [1, 2, 4, 5, 6])
})

test('a ChurnMap keeps its entries and their order through many deletions', () => {
  const [churned, plain] = [new ChurnMap<number, number>(), new Map<number, number>()]
  for (let n = 0; n < 5000; n++) {
    for (const map of [churned, plain]) map.set(n % 701, n)
    const key = (n * 37) % 701
    assert.equal(churned.delete(key), plain.delete(key))
    assert.equal(churned.get(n % 701), plain.get(n % 701))
  }
  assert.deepEqual([churned.size, ...churned.values()], [plain.size, ...plain.values()])
})
