// Conditional and repeated writes, as a broker's connection makes them.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../src/base/prng.ts'
import { Scope } from '../../../src/base/scope.ts'
import { sleep } from '../../../src/base/timing.ts'
import {
  putUnlessPresent,
  withExclusivePuts,
} from '../../../src/broker/object-storage/store/exclusive-put.ts'
import { withPutBackoff } from '../../../src/broker/object-storage/store/put-backoff.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'
import { SimObjectStore } from '../../../src/sim/ports/object-store.ts'
import { seedCount } from '../../support/seed-count.ts'
import { driven } from '../../support/virtual-time.ts'

const WRITERS = [0, 1, 2, 3]

async function race(seed: number): Promise<void> {
  const [clock, random] = [new SimClock(), prng(seed)]
  const failures = [0, 0.02, 0.05][seed % 3] ?? 0
  const bucket = new SimObjectStore(clock, random, {
    ignoresConditions: seed % 5 !== 0,
    latencyMs: [1, 200],
    failBefore: failures,
    failAfter: failures,
    failLate: failures,
    lateMs: 2000,
  })
  const written = new Set<number | undefined>()
  bucket.observe((change) => {
    if (change.kind === 'put' && change.key === 'k') written.add(change.bytes[0])
  })
  const write = async (writer: number): Promise<boolean> => {
    const store = withExclusivePuts(bucket.connect(), { clock, random })
    const dies = writer === 0
    if (dies) clock.after(random.below(2000), () => store.close())
    await sleep(clock, random.below(600))
    for (;;) {
      const isStored = await putUnlessPresent(store, 'k', Uint8Array.of(writer)).catch(() => {})
      if (isStored !== undefined || dies) return isStored === true
    }
  }
  await driven(clock, async () => {
    const results = await Promise.all(WRITERS.map(write))
    await sleep(clock, 3000)
    assert.equal(written.size, 1, `seed ${seed}`)
    for (const writer of WRITERS) assert.ok(!results[writer] || written.has(writer), `seed ${seed}`)
    if (failures === 0 && !written.has(0)) assert.ok(results.includes(true), `seed ${seed}`)
  })
}

test('writers that race, fail and die give a key one value, with or without conditions [long]', async () => {
  for (let seed = 1; seed <= seedCount(5000, 300); seed++) await race(seed)
})

test('puts that keep failing are sent ever more rarely, until one succeeds', () => {
  const clock = new SimClock()
  const bucket = new SimObjectStore(clock, prng(1), { outage: 'refuse' })
  const store = withPutBackoff(bucket.connect(), new Scope(clock))
  const put = (): Promise<void> => store.put('k', Uint8Array.of(1))
  return driven(clock, async () => {
    while (clock.monotonic() < 60_000) await put().catch(() => {})
    assert.ok(bucket.counts.put <= 20, `${bucket.counts.put} puts`)
    bucket.faults.outage = 'none'
    await put()
    const startMs = clock.monotonic()
    await put()
    assert.ok(clock.monotonic() - startMs <= 20)
  })
})
