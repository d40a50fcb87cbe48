import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sleep } from '../../../../src/base/timing.ts'
import { BackgroundBudget } from '../../../../src/broker/common/background-budget.ts'
import { onCatchUpRead } from '../../../../src/broker/read/catch-up.ts'
import { newReadAccount } from '../../../../src/broker/read/file-reads.ts'
import type { Entry } from '../../../../src/model/segment/entry.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { simMetrics } from '../../../../src/sim/ports/metrics.ts'
import { driven } from '../../../support/virtual-time.ts'

const READ = [{ batch: new Uint8Array(MIB) } as Entry]
const WARM_UP_MS = 3000
const MEASURED_MS = 5000

interface Load {
  readonly consumers: number
  /** In MiB/s: on this broker, and to an open segment on other brokers. */
  readonly appended: number
  readonly elsewhere?: number
  readonly readMs?: number
  readonly minRate?: number
}

/** The slowest consumer's MiB/s on a broker whose syncs become ever slower. */
async function slowestRate(load: Load): Promise<number> {
  const { consumers, appended, elsewhere, readMs = 1, minRate } = load
  const clock = new SimClock()
  const budget = new BackgroundBudget({ clock, metrics: simMetrics() })
  if (minRate !== undefined) budget.catchUpMinRate = minRate * MIB
  const endMs = clock.monotonic() + WARM_UP_MS + MEASURED_MS
  const segments = [
    { bytes: (elsewhere ?? 0) * MIB * 600, openedAtMs: clock.wall() - 1_000_000 },
    {},
  ]
  const runtime = {
    replicaOf: () => (elsewhere === undefined ? {} : undefined),
    topic: { active: [{ firstPartition: 0, endPartition: 1, segments }] },
  } as unknown as Parameters<typeof onCatchUpRead>[2]['runtime']
  const produce = async (): Promise<void> => {
    for (let syncMs = 10; clock.monotonic() < endMs; syncMs *= 1.03) {
      budget.onAppend((appended * MIB) / 100)
      budget.onWalSync(syncMs)
      await sleep(clock, 10)
    }
  }
  const consume = async (): Promise<number> => {
    const account = newReadAccount()
    let reads = 0
    while (clock.monotonic() < endMs) {
      await account.turn
      await sleep(clock, readMs)
      onCatchUpRead({ budget, clock }, account, { runtime, partition: 0 }, READ)
      if (clock.monotonic() > endMs - MEASURED_MS) reads++
    }
    return (1000 * reads) / MEASURED_MS
  }
  return await driven(clock, async () => {
    void produce()
    return Math.min(...(await Promise.all(Array.from({ length: consumers }, consume))))
  })
}

test('a consumer that is behind yields down to its guaranteed rate', async () => {
  const rate = await slowestRate({ consumers: 1, appended: 1 })
  assert.ok(rate > 7.5 && rate < 9, `${rate}`)
})

test('a higher minimum rate slows a consumer less, or not at all', async () => {
  const load = { consumers: 2, appended: 1, readMs: 10 }
  const rate = await slowestRate({ ...load, minRate: 32 })
  assert.ok(rate > 31 && rate < 40, `${rate}`)
  assert.equal(await slowestRate({ ...load, minRate: 2 ** 20 }), 100)
})

test('each of many consumers that are behind reads faster than the producers write [long]', async () => {
  for (const load of [
    { appended: 20 },
    { appended: 20, readMs: 30 },
    { appended: 1, elsewhere: 20 },
  ]) {
    const rate = await slowestRate({ consumers: 10, ...load })
    assert.ok(rate > 30 && rate < 55, `${rate} with ${JSON.stringify(load)}`)
  }
})
