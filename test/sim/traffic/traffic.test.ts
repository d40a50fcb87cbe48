import assert from 'node:assert/strict'
import { test } from 'node:test'
import { measureTraffic } from './measure.ts'

test('three brokers settle quickly, and then send messages per peer rather than per shard', async () => {
  const { settledMs, idle, active } = await measureTraffic({ brokers: 3, topics: 80, seconds: 2 })
  assert.ok(settledMs < 3000, `settled after ${settledMs} virtual ms`)
  // Each broker sends a request and a response to both peers per interval.
  const every = (ms: number): number => 4 * (1000 / ms)
  assert.equal(Math.round(idle.get('heartbeats')?.messages ?? 0), every(200))
  assert.equal(Math.round(idle.get('leases')?.messages ?? 0), every(400))
  assert.equal(Math.round(active.get('leases')?.messages ?? 0), every(100))
  assert.deepEqual([...idle.keys()].sort(), [
    'broker-load',
    'heartbeats',
    'keep-alive',
    'leases',
    'swim',
    'watermarks',
  ])
  const bytes = [...idle.values()].reduce((sum, count) => sum + count.bytes, 0)
  assert.ok(bytes < 12_000, `${bytes} bytes per second`)
})
