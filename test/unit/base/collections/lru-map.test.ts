import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LruMap } from '../../../../src/base/collections/lru-map.ts'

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
