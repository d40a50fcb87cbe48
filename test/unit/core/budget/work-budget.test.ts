// The budget against a model of a broker, whose delays grow with the background work of the moment.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Prng, prng } from '../../../../src/base/prng.ts'
import {
  GUARANTEED_BYTES_PER_SECOND,
  WORK_KINDS,
  type WorkKind,
} from '../../../../src/core/budget/kinds.ts'
import { BUDGET_WINDOW_MS } from '../../../../src/core/budget/timings.ts'
import { WorkBudget } from '../../../../src/core/budget/work-budget.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'
import { seedCount } from '../../../support/seed-count.ts'

const TICK_MS = 2
const STEP_BYTES = 512 * 1024
/** What one task does if nothing holds it back. */
const FULL_RATE = (STEP_BYTES * 1000) / TICK_MS
const SEEDS = Array.from({ length: seedCount(100, 5) }, (_, i) => i + 1)

interface Step {
  readonly bytes: number
  readonly kind: WorkKind
}

interface Conditions {
  readonly kinds: readonly WorkKind[]
  readonly appendRate?: number
  /** These get the rate of background work in bytes per second. */
  readonly syncMs?: (rate: number) => number
  readonly loopMs?: (rate: number) => number
}

class Model {
  readonly budget = new WorkBudget<Step>()
  private readonly random: Prng
  private readonly waiting = new Set<WorkKind>()
  private nowMs = 0
  private rate = 0

  constructor(seed: number) {
    this.random = prng(seed)
    this.budget.beginWindow(0)
  }

  setCap(kind: WorkKind, cap: number): void {
    this.budget.setCaps({ [kind]: cap }, this.nowMs)
  }

  /** Returns each kind's rate in bytes per second. */
  run(seconds: number, conditions: Conditions): Record<WorkKind, number> {
    const { budget, waiting, random } = this
    const { kinds, appendRate = MIB, syncMs = () => 2, loopMs = () => 0.5 } = conditions
    const rates = Object.fromEntries(WORK_KINDS.map((kind) => [kind, 0])) as Record<
      WorkKind,
      number
    >
    const noisy = (ms: number): number => ms * (0.9 + 0.2 * random.float())
    for (const endMs = this.nowMs + 1000 * seconds; this.nowMs < endMs; ) {
      this.nowMs += TICK_MS
      if (budget.dueMs <= this.nowMs)
        for (const { kind } of budget.takeDue(this.nowMs)) waiting.delete(kind)
      let bytes = 0
      for (const kind of kinds.filter((each) => !waiting.has(each))) {
        bytes += STEP_BYTES
        rates[kind] += STEP_BYTES / seconds
        if (!budget.add(kind, { kind, bytes: STEP_BYTES }, this.nowMs)) waiting.add(kind)
      }
      this.rate += 0.04 * ((1000 * bytes) / TICK_MS - this.rate)
      budget.onAppend((appendRate * TICK_MS) / 1000)
      budget.onWalSync(noisy(syncMs(this.rate)))
      budget.onLoopDelay(noisy(loopMs(this.rate)))
      if (this.nowMs % BUDGET_WINDOW_MS === 0) budget.endWindow(this.nowMs)
    }
    return rates
  }
}

/** A resource that delays clients tenfold when background work takes more than `spare`. */
function congestedAbove(spare: number, usualMs: number): (rate: number) => number {
  return (rate) => (rate > spare ? 10 * usualMs : usualMs)
}

function assertBetween(value: number, least: number, most: number, note: string): void {
  assert.ok(least <= value && value <= most, `${note}: ${value} is not within ${least} to ${most}`)
}

for (const [signal, cause] of [
  ['syncMs', 'wal_sync'],
  ['loopMs', 'event_loop'],
] as const) {
  test(`background work settles just below the rate that delays clients (${cause})`, () => {
    for (const seed of SEEDS) {
      const random = prng(seed)
      const spare = (40 + random.below(120)) * MIB
      const model = new Model(seed)
      const delay = { [signal]: congestedAbove(spare, 1 + random.below(50)) }
      model.run(2, { kinds: [], ...delay })
      model.run(5, { kinds: ['upload'], ...delay })
      const { upload } = model.run(20, { kinds: ['upload'], ...delay })
      assertBetween(upload, 0.5 * spare, spare, `seed ${seed}`)
      const { yields } = model.budget
      assert.equal(yields[cause], yields.wal_sync + yields.event_loop)
    }
  })
}

test('every kind keeps its guaranteed rate while syncs become ever slower, and repair the largest', () => {
  for (const seed of SEEDS) {
    const random = prng(seed)
    const kinds = WORK_KINDS.filter((kind) => kind === 'repair' || random.below(2) === 0)
    let delayMs = 10
    const conditions = { kinds, syncMs: () => (delayMs *= 1.005) }
    const model = new Model(seed)
    model.run(3, conditions)
    const rates = model.run(20, conditions)
    for (const kind of kinds) {
      const guaranteed = GUARANTEED_BYTES_PER_SECOND[kind]
      assertBetween(rates[kind], 0.97 * guaranteed, 1.03 * guaranteed, `seed ${seed}, ${kind}`)
      assert.ok(rates[kind] <= 1.01 * rates.repair)
    }
  }
})

test('kinds divide a larger budget in proportion to their guarantees', () => {
  const model = new Model(1)
  const syncMs = congestedAbove(100 * MIB, 2)
  model.run(2, { kinds: [] })
  model.run(5, { kinds: ['repair', 'compaction'], syncMs })
  const { repair, compaction } = model.run(20, { kinds: ['repair', 'compaction'], syncMs })
  assertBetween(repair / compaction, 3.8, 4.2, 'the ratio')
  assertBetween(repair + compaction, 50 * MIB, 100 * MIB, 'the sum')
})

test('a disk that is slow with or without background work does not hold it back', () => {
  for (const seed of SEEDS) {
    const syncMs = (): number => 500
    const learned = new Model(seed)
    learned.run(2, { kinds: [], syncMs })
    learned.run(3, { kinds: ['repair'], syncMs })
    assert.equal(learned.run(4, { kinds: ['repair'], syncMs }).repair, FULL_RATE)
    // The usual delay is unknown if the work was there first.
    const unknown = new Model(seed)
    unknown.run(15, { kinds: ['repair'], syncMs })
    assertBetween(
      unknown.run(4, { kinds: ['repair'], syncMs }).repair,
      0.9 * FULL_RATE,
      FULL_RATE,
      `seed ${seed}`,
    )
  }
})

test('stalls that also occur without background work do not hold it back', () => {
  for (const seed of SEEDS) {
    const random = prng(seed)
    let ticks = 0
    let delayMs = 0
    const syncMs = (): number => {
      if (ticks++ % (BUDGET_WINDOW_MS / TICK_MS) === 0)
        delayMs = random.below(5) === 0 ? 5 + random.below(10) : 2
      return delayMs
    }
    const model = new Model(seed)
    model.run(15, { kinds: [], syncMs })
    assertBetween(
      model.run(20, { kinds: ['upload'], syncMs }).upload,
      0.5 * FULL_RATE,
      1.001 * FULL_RATE,
      `seed ${seed}`,
    )
  }
})

test('without appends by clients, slow syncs are no reason to yield and an earlier limit is lifted', () => {
  const model = new Model(1)
  const conditions = { kinds: ['repair'], syncMs: congestedAbove(30 * MIB, 2) } as const
  assert.equal(model.run(4, { ...conditions, appendRate: 0 }).repair, FULL_RATE)
  model.run(3, conditions)
  assert.ok(model.budget.limit < 60 * MIB)
  model.run(1.2, { ...conditions, appendRate: 0 })
  assert.equal(model.run(4, { ...conditions, appendRate: 0 }).repair, FULL_RATE)
})

test('a delay that was usual once is no excuse after the disk has become faster', () => {
  const model = new Model(1)
  model.run(15, { kinds: [], syncMs: () => 100 })
  model.run(15, { kinds: ['upload'], syncMs: () => 2 })
  model.run(2, { kinds: ['upload'], syncMs: congestedAbove(50 * MIB, 2) })
  assert.ok(model.budget.limit < 60 * MIB)
})

test('flushes and uploads keep up with the producers under any delay', () => {
  let delayMs = 10
  const conditions = {
    kinds: ['flush', 'upload'],
    appendRate: 50 * MIB,
    syncMs: () => (delayMs *= 1.005),
  } as const
  const model = new Model(1)
  model.run(3, conditions)
  const { flush, upload } = model.run(10, conditions)
  assertBetween(flush, 80 * MIB, 105 * MIB, 'flush')
  assertBetween(upload, 48 * MIB, 52 * MIB, 'upload')
})

test('a cap holds without clients and below the guarantee, and a new one applies to a waiting step', () => {
  const model = new Model(1)
  const conditions = { kinds: ['repair', 'scrub'], appendRate: 0 } as const
  model.setCap('repair', 2 * MIB)
  const { repair, scrub } = model.run(20, conditions)
  assertBetween(repair, 1.95 * MIB, 2.05 * MIB, 'repair')
  assertBetween(scrub, 0.999 * FULL_RATE, 1.001 * FULL_RATE, 'scrub')
  assert.deepEqual(model.budget.queues.scrub.waitedMs, { cap: 0, budget: 0 })
  assertBetween(model.budget.queues.repair.waitedMs.cap, 19_000, 20_000, 'the wait')
  model.setCap('repair', 1)
  assert.equal(model.run(5, conditions).repair, 0)
  model.setCap('repair', 20 * MIB)
  assertBetween(model.run(5, conditions).repair, 19 * MIB, 21 * MIB, 'the new cap')
})

test('work that begins beside clients starts at its guarantee, and soon has its full rate', () => {
  const model = new Model(1)
  model.run(5, { kinds: [] })
  assertBetween(model.run(0.3, { kinds: ['repair'] }).repair, 14 * MIB, 24 * MIB, 'at first')
  model.run(3, { kinds: ['repair'] })
  assert.ok(model.run(1, { kinds: ['repair'] }).repair > 0.9 * FULL_RATE)
})
