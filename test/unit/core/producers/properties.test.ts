import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Truncated } from '../../../../src/base/cursor.ts'
import { type Prng, prng } from '../../../../src/base/prng.ts'
import { runStepsSync } from '../../../../src/base/steps.ts'
import { RangeState } from '../../../../src/core/producers/range-state.ts'
import type { Verdict } from '../../../../src/core/producers/types.ts'
import { unlessTruncated } from '../../../support/damage.ts'
import { fc } from '../../../support/fast-check.ts'
import { batchOf, entryOf, type Made } from '../../../support/producers.ts'
import { seedCount } from '../../../support/seed-count.ts'

const EXPIRY_MS = 50
const PARTITIONS = 3
const FIRST = 10
const seeds = fc.integer({ min: 0, max: 2 ** 31 })

/** Remembers every batch for ever and judges by searching them all. */
class Naive {
  readonly stored: (Made & { readonly offset: number; readonly timeMs: number })[] = []
  time = 0
  expired: Map<string, number> = new Map()
  greatestExpired = -1

  judge(made: Made, entries: readonly (Made & { readonly offset: number })[], committed: number) {
    const { partition, id, epoch, first, count } = made
    if (id < 0) return 'accept'
    const gone = this.expired.get(`${partition}/${id}`) ?? 0
    const mine = entries
      .map((entry, number) => ({ ...entry, number, pending: number >= committed }))
      .filter((entry) => entry.partition === partition && entry.id === id)
      .filter((entry) => entry.pending || entry.number >= gone)
    const newest = mine.at(-1)
    const begin =
      first === 0
        ? 'accept'
        : id <= this.greatestExpired
          ? 'UNKNOWN_PRODUCER_ID'
          : 'OUT_OF_ORDER_SEQUENCE'
    if (newest === undefined || epoch > newest.epoch) return begin
    if (epoch < newest.epoch) return 'PRODUCER_FENCED'
    if (first === newest.first + newest.count) return 'accept'
    const same = mine.filter((entry) => entry.epoch === epoch)
    const exact = same.find((entry) => entry.first === first && entry.count === count)
    if (exact?.pending === true) return `pending ${exact.number} ${exact.offset}`
    const done = same.filter((entry) => !entry.pending)
    if (exact !== undefined && done.slice(-5).includes(exact)) return `seen ${exact.offset}`
    const last = done.at(-1)
    const stored = last !== undefined && first + count <= last.first + last.count
    return stored ? 'DUPLICATE_SEQUENCE' : 'OUT_OF_ORDER_SEQUENCE'
  }

  /** Commits entry `number` and expires idle producers. */
  commit(entries: readonly (Made & { readonly timeMs: number })[], number: number): void {
    const entry = entries[number] as Made & { readonly timeMs: number }
    const now = Math.max(this.time, entry.timeMs)
    this.time = now
    this.lastUse.set(`${entry.partition}/${entry.id}`, now)
    for (const [key, used] of this.lastUse) {
      const id = Number(key.split('/')[1])
      if (id < 0 || used > now - EXPIRY_MS) continue
      this.lastUse.delete(key)
      this.expired.set(key, number + 1)
      this.greatestExpired = Math.max(this.greatestExpired, id)
    }
  }
  private readonly lastUse = new Map<string, number>()
}

function randomBatch(chance: Prng): Made {
  const id = chance.below(5) - 1
  return {
    partition: FIRST + chance.below(PARTITIONS),
    id,
    epoch: id < 0 ? -1 : chance.below(2),
    first: id < 0 ? -1 : chance.below(9),
    count: 1 + chance.below(3),
  }
}

interface Run {
  readonly state: RangeState
  readonly entries: (Made & { readonly offset: number; readonly timeMs: number })[]
  readonly naive: Naive
}

/** Drives a leader with random batches, retries of old ones among them, and compares every verdict. */
function drive(seed: number, steps: number, compare: boolean): Run {
  const chance = prng(seed)
  const state = new RangeState(FIRST, Array(PARTITIONS).fill(0), EXPIRY_MS)
  const run: Run = { state, entries: [], naive: new Naive() }
  let committed = 0
  let now = 0
  const commit = (end: number): void => {
    state.commit(end)
    for (; committed < end; committed++) run.naive.commit(run.entries, committed)
  }
  for (let i = 0; i < steps; i++) {
    now += chance.below(8) === 0 ? chance.below(EXPIRY_MS) : 0
    const old = chance.below(3) === 0 ? run.entries[chance.below(run.entries.length)] : undefined
    const made = next(run, old ?? randomBatch(chance), chance)
    const verdict = state.check(made.partition, batchOf(made))
    if (compare) assert.equal(spelt(verdict), run.naive.judge(made, run.entries, committed))
    if (verdict === 'accept') {
      const offset = state.nextOffset(made.partition)
      state.append(entryOf(made, run.entries.length, offset, now))
      run.entries.push({ ...made, offset, timeMs: now })
    }
    if (chance.below(2) === 0) commit(committed + chance.below(run.entries.length - committed + 1))
  }
  commit(run.entries.length)
  return run
}

/** Often what the producer would really send next, so that runs grow long. */
function next(run: Run, made: Made, chance: Prng): Made {
  if (made.id < 0 || chance.below(3) > 0) return made
  const newest = run.entries.findLast((e) => e.id === made.id && e.partition === made.partition)
  if (newest === undefined) return { ...made, first: 0 }
  return { ...made, epoch: newest.epoch, first: newest.first + newest.count }
}

function spelt(verdict: Verdict): string {
  if (typeof verdict === 'string') return verdict
  const { baseOffset, pendingEntry } = verdict
  return pendingEntry === undefined ? `seen ${baseOffset}` : `pending ${pendingEntry} ${baseOffset}`
}

/** The producers of all partitions, as the bytes that are staged. */
function refold(run: Run, state: RangeState, from: number): RangeState {
  for (let i = from; i < run.entries.length; i++) {
    const entry = run.entries[i] as (typeof run.entries)[number]
    state.fold(entryOf(entry, i, entry.offset, entry.timeMs))
  }
  return state
}

function forSeeds(numRuns: number, check: (seed: number) => unknown): void {
  const holds = fc.property(seeds, (seed) => void check(seed))
  fc.assert(holds, { numRuns })
}

test('I10: producer sequence checks agree with a model that stores every batch', () => {
  forSeeds(seedCount(400), (seed) => drive(seed, 150, true))
})

test("replaying a range's entries rebuilds the same state bytes and digest as the leader has", () => {
  forSeeds(seedCount(100, 25), (seed) => {
    const run = drive(seed, 120, false)
    const fresh = new RangeState(FIRST, Array(PARTITIONS).fill(0), EXPIRY_MS)
    const folded = refold(run, fresh, 0)
    assert.deepEqual(folded.encode(), run.state.encode())
    assert.equal(folded.digest(), run.state.digest())
    assert.equal(RangeState.decode(folded.encode(), EXPIRY_MS).digest(), run.state.digest())
  })
})

test('a decoded range state applies later entries like the original', () => {
  fc.assert(
    fc.property(seeds, fc.nat(120), (seed, cut) => {
      const run = drive(seed, 120, false)
      const half = new RangeState(FIRST, Array(PARTITIONS).fill(0), EXPIRY_MS)
      const at = Math.min(cut, run.entries.length)
      refold({ ...run, entries: run.entries.slice(0, at) }, half, 0)
      const again = RangeState.decode(half.encode(), EXPIRY_MS)
      again.begin(at)
      assert.deepEqual(refold(run, again, at).encode(), run.state.encode())
    }),
    { numRuns: seedCount(100, 25) },
  )
})

test('a split range state checks batches like the whole, and merging restores its digest', () => {
  fc.assert(
    fc.property(seeds, fc.integer({ min: 1, max: PARTITIONS - 1 }), (seed, cut) => {
      const { state } = drive(seed, 120, false)
      const left = runStepsSync(state.slicing(FIRST, FIRST + cut))
      const right = runStepsSync(state.slicing(FIRST + cut, state.endPartition))
      assert.equal(runStepsSync(RangeState.joining(left, right)).digest(), state.digest())
      const chance = prng(seed)
      for (let i = 0; i < 50; i++) {
        const made = randomBatch(chance)
        const part = made.partition < FIRST + cut ? left : right
        const batch = batchOf(made)
        const whole = spelt(state.check(made.partition, batch))
        assert.equal(spelt(part.check(made.partition, batch)), whole)
        assert.equal(part.nextOffset(made.partition), state.nextOffset(made.partition))
      }
    }),
    { numRuns: seedCount(100, 25) },
  )
})

test('range states that differ in a single byte have different digests', () => {
  forSeeds(seedCount(400), (seed) => {
    const { state } = drive(seed, 60, false)
    const bytes = state.encode().slice()
    const at = prng(seed).below(bytes.length)
    bytes[at] = (bytes[at] as number) ^ 1
    const changed = unlessTruncated(() => RangeState.decode(bytes, EXPIRY_MS).digest())
    assert.notEqual(changed, state.digest())
  })
})

test('range state decoding rejects truncated input, trailing bytes and an unknown version', () => {
  fc.assert(
    fc.property(seeds, fc.uint8Array({ minLength: 1, maxLength: 100 }), (seed, noise) => {
      const bytes = drive(seed, 30, false).state.encode()
      const truncated = bytes.subarray(0, prng(seed).below(bytes.length))
      const unknownVersion = Uint8Array.from(bytes).fill(0xff, 0, 2)
      for (const invalid of [truncated, Buffer.concat([bytes, noise]), unknownVersion]) {
        assert.throws(() => RangeState.decode(invalid, EXPIRY_MS), Truncated)
      }
    }),
    { numRuns: seedCount(300) },
  )
})

// The encoding has no checksum of its own, so a changed byte can yield another valid state.
test('a corrupt range state is either rejected with a typed error or decoded in full', () => {
  fc.assert(
    fc.property(seeds, fc.uint8Array({ maxLength: 100 }), (seed, noise) => {
      const random = prng(seed)
      const corrupt = drive(seed, 30, false).state.encode().slice()
      corrupt[random.below(corrupt.length)] = random.below(256)
      for (const bytes of [noise, corrupt]) {
        const state = unlessTruncated(() => RangeState.decode(bytes, EXPIRY_MS))
        if (state !== undefined) assert.equal(state.encode().length, bytes.length)
      }
    }),
    { numRuns: seedCount(300) },
  )
})
