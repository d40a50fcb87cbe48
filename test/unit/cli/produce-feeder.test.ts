import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { Feeder } from '../../../src/cli/commands/produce-feeder.ts'
import type { OutgoingRecord } from '../../../src/cli/commands/produce-refusals.ts'
import type { Producer } from '../../../src/client/api.ts'

const KIB = 1024
const CHUNKS = 400
const CHUNK = Array.from(
  { length: 64 },
  () => ({ topic: 't', key: null, value: new Uint8Array(KIB) }) as OutgoingRecord,
)

/** Sends chunks of 64 KiB through a line that stores one after another. */
async function feed(t: TestContext, kibPerSecond: number) {
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  const line: { sentMs: number; resolve: (places: never[]) => void }[] = []
  const producer = {
    sendBatch: () => new Promise((resolve) => line.push({ sentMs: nowMs, resolve })),
  } as unknown as Producer
  const feeder = new Feeder(producer, () => false, new AbortController().signal)
  const sending = (async () => {
    for (let i = 0; i < CHUNKS; i++) await feeder.send(CHUNK, [])
  })()
  const most = { waitMs: 0, kib: 0 }
  for (let i = 0; i < CHUNKS; i++) {
    await setImmediate()
    most.kib = Math.max(most.kib, line.length * CHUNK.length)
    const { sentMs, resolve } = line.shift() ?? assert.fail('the line is idle')
    nowMs += (1000 * CHUNK.length) / kibPerSecond
    most.waitMs = Math.max(most.waitMs, nowMs - sentMs)
    resolve([])
  }
  await sending
  return most
}

test('produce keeps several MiB in flight on a fast line, but no more', async (t) => {
  const { kib } = await feed(t, 100 * KIB)
  assert.ok(kib > 4 * KIB && kib <= 8 * KIB, `${kib} KiB`)
})

for (const kibPerSecond of [5, 20, 100, 1000])
  test(`at ${kibPerSecond} KiB/s, no record of produce waits for the delivery time-out`, async (t) => {
    const { waitMs } = await feed(t, kibPerSecond)
    assert.ok(waitMs < 120_000, `${waitMs} ms`)
  })
