import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Producer } from '../../../src/client/api.ts'
import { type World, world } from '../../support/client/world.ts'

/** A connected producer with the default linger and the given round trip time. */
async function connected(roundTripMs: number): Promise<{ w: World; producer: Producer }> {
  const w = await world()
  const latencyMs = [roundTripMs / 2, roundTripMs / 2] as const
  w.network.change('client', 'broker', { latencyMs })
  w.network.change('broker', 'client', { latencyMs })
  w.broker.create('t', 50)
  const producer = w.client.producer()
  await w.until(
    producer.sendBatch(
      Array.from({ length: 50 }, (_, partition) => ({ topic: 't', partition, value: 'v' })),
    ),
  )
  await w.pass(10)
  return { w, producer }
}

test('by default, awaited sends take one round trip each', async () => {
  const { w, producer } = await connected(1)
  const beganMs = w.clock.monotonic()
  const caller = async (partition: number): Promise<void> => {
    await w.sleep(partition / 4)
    for (let i = 0; i < 50; i++) await producer.send({ topic: 't', partition, value: 'v' })
  }
  await w.until(Promise.all([0, 1, 2].map(caller)))
  assert.ok(w.clock.monotonic() - beganMs < 60)
  await w.until(w.client.close())
})

for (const [roundTripMs, lingerMs] of [
  [1, 3],
  [2, 5],
  [8, 8],
  [40, 15],
] as const) {
  test(`continuous sends share requests and linger at most ${lingerMs} ms with a ${roundTripMs} ms round trip`, async () => {
    const { w, producer } = await connected(roundTripMs)
    const responseTimes = new Set<number>()
    const sends = Array.from({ length: 200 }, async (_, i) => {
      await w.sleep(0.31 * i)
      const sentMs = w.clock.monotonic()
      await producer.send({ topic: 't', partition: i % 50, value: 'v' })
      responseTimes.add(w.clock.monotonic())
      assert.ok(w.clock.monotonic() - sentMs < roundTripMs + lingerMs + 0.5)
    })
    await w.until(Promise.all(sends))
    assert.ok(
      responseTimes.size <= 3 + (0.31 * sends.length) / lingerMs,
      `${responseTimes.size} requests`,
    )
    await w.until(w.client.close())
  })
}
