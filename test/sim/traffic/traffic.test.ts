import assert from 'node:assert/strict'
import { test } from 'node:test'
import { measureTraffic, type Traffic } from './measure.ts'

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
    'broker-storage',
    'heartbeats',
    'keep-alive',
    'leases',
    'swim',
    'watermarks',
  ])
  const bytes = [...idle.values()].reduce((sum, count) => sum + count.bytes, 0)
  assert.ok(bytes < 12_000, `${bytes} bytes per second`)
})

test('with 20 topics per broker, a broker of 50 has about the work of a broker of 10 [long]', async () => {
  const measure = (brokers: number) => measureTraffic({ brokers, topics: 20 * brokers, seconds: 2 })
  const [small, large] = [await measure(10), await measure(50)]
  const bytesOf = (rates: Traffic['idle']): number =>
    [...rates.values()].reduce((sum, count) => sum + count.bytes, 0)
  const figures: Record<string, (traffic: Traffic) => number> = {
    commands: ({ commands }) => commands,
    'bytes of metadata': ({ metadataBytes }) => metadataBytes,
    'idle traffic': ({ idle }) => bytesOf(idle),
    'active traffic': ({ active }) => bytesOf(active),
  }
  for (const [name, of] of Object.entries(figures)) {
    assert.ok(of(small) > 0 && of(large) < 2 * of(small), `${name}: ${of(small)}, ${of(large)}`)
  }
})
