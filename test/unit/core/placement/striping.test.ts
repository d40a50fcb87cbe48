import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../../src/base/bytes.ts'
import { xxh32 } from '../../../../src/base/checksum.ts'
import { getOrAdd } from '../../../../src/base/collections/maps.ts'
import { coordinatorMoves, type Move } from '../../../../src/core/placement/coordinator-moves.ts'
import { LoadTable, LoadTotals, type RangeLoad } from '../../../../src/core/placement/load-table.ts'
import { COOLDOWN_MS } from '../../../../src/core/placement/move-limits.ts'
import { OwnMoves } from '../../../../src/core/placement/own-moves.ts'
import { type StripeBroker, Striping } from '../../../../src/core/placement/striping.ts'
import { TurnPlanner } from '../../../../src/core/placement/turn-planner.ts'
import { type NodeId, nodeId } from '../../../../src/model/ids.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'
import { seedCount } from '../../../support/seed-count.ts'

const idOf = (index: number): NodeId => nodeId(String(index).padStart(32, '0'))
/** A repeatable number in [0, 1). */
const draw = (seed: string): number => xxh32(utf8(seed)) / 2 ** 32

function brokersOf(count: number, racks = count): StripeBroker[] {
  return Array.from({ length: count }, (_, i) => ({
    node: idOf(i),
    host: `h${i}`,
    rack: `r${i % racks}`,
    freeBytes: 1000,
  }))
}

function rangeOn(brokers: readonly number[], rate = 0, rotates = false): RangeLoad {
  return { replicas: brokers.map(idOf), rate, rotates }
}

function tableOf(ranges: readonly RangeLoad[]): LoadTable {
  const table = new LoadTable()
  for (const [i, range] of ranges.entries()) table.set(String(i), range)
  return table
}

/** Plans the rounds of a balancer whose brokers all see the same table. */
class Planner {
  readonly turns = new TurnPlanner()
  private readonly table: LoadTable
  private readonly own = new Map<NodeId, OwnMoves>()
  private readonly movedMs = new Map<string, number>()

  constructor(table: LoadTable) {
    this.table = table
  }

  plan(brokers: readonly StripeBroker[], nowMs: number): readonly Move[] {
    const { table, turns, movedMs } = this
    for (const [id, atMs] of movedMs) if (nowMs - atMs >= COOLDOWN_MS) movedMs.delete(id)
    for (;;) {
      const turn = turns.next(table, brokers, nowMs)
      if (turn === undefined) return []
      const loads = new LoadTotals()
      for (const { node } of brokers) loads.set(node, table.of(node))
      const own = getOrAdd(this.own, turn.node, () => new OwnMoves(table, turn.node))
      const { moves, examined } = own.plan({
        ...turn,
        brokers,
        loads,
        cooling: new Set(movedMs.keys()),
      })
      for (const { id, replicas } of moves) {
        table.update(id, { replicas })
        movedMs.set(id, nowMs)
      }
      if (moves.length > 0) {
        turns.onMoved(turn.node, nowMs)
        return moves
      }
      turns.onNothingMoved(turn.node, examined > 0 ? examined : undefined)
    }
  }
}

/** Runs one round a second and returns the number of moves. */
function balance(table: LoadTable, brokers: readonly StripeBroker[], seconds: number): number {
  const planner = new Planner(table)
  let moves = 0
  for (let second = 0; second < seconds; second++) {
    const { length } = planner.plan(brokers, second * 1000)
    assert.ok(length <= 32, `${length} moves in one round`)
    moves += length
  }
  return moves
}

/** The greatest deviation of any broker from the mean, as a fraction of the mean. */
function deviation(
  table: LoadTable,
  brokers: readonly StripeBroker[],
  load: 'heldRate' | 'led' | 'held',
): number {
  const loads = brokers.map(({ node }) => table.of(node)[load])
  const mean = loads.reduce((a, b) => a + b) / loads.length
  return Math.max(...loads.map((one) => Math.abs(one / mean - 1)))
}

test('many brokers share skewed ranges within 20 % and then stop moving them [long]', (t) => {
  const brokers = brokersOf(seedCount(100, 50), 5)
  const loaded = 0.9 * brokers.length
  // Zipf-like rates spanning a factor of 500. A tenth of the brokers start empty.
  const ranges = Array.from({ length: seedCount(10_000, 2500) }, (_, i) => {
    const first = Math.floor(draw(`leader ${i}`) * loaded)
    const rate = Math.round((1000 * MIB) / (20 + ((i * 7919) % 10_000)))
    return rangeOn([first, (first + 1) % loaded, (first + 2) % loaded], rate)
  })
  const table = tableOf(ranges)
  const assertEven = (): void => {
    for (const load of ['heldRate', 'led', 'held'] as const) {
      const off = deviation(table, brokers, load)
      t.diagnostic(`${load}: within ${(100 * off).toFixed(1)} %`)
      assert.ok(off <= 0.2, `${load} deviates by ${off}`)
    }
  }
  let passes = 0
  let moves = balance(table, brokers, 120)
  assertEven()
  for (let moved = moves; moved > 0; moves += moved) {
    assert.ok(++passes < 10, 'the balancer keeps moving ranges')
    moved = balance(table, brokers, 40)
  }
  t.diagnostic(`${moves} moves, ${passes} further passes`)
  assert.ok(moves < ranges.length / 2)

  const striping = new Striping(table, brokers)
  for (const id of table.ids()) {
    const range = table.get(id) ?? assert.fail()
    const replicas = striping.next(range, 3, id)
    for (const nodes of [range.replicas, replicas]) {
      assert.equal(new Set(nodes.map((node) => Number(node) % 5)).size, 3, 'distinct racks')
    }
    table.update(id, { replicas })
  }
  assertEven()
})

test('noise in load measurements does not make the balancer keep moving ranges', () => {
  const brokers = brokersOf(5)
  const ranges = Array.from({ length: 40 }, (_, i) => rangeOn([0, 1, 2], (20 * MIB) / (i + 2)))
  const table = tableOf(ranges)
  const moves = Array.from({ length: 200 }, (_, round) => {
    for (const [i, { rate }] of ranges.entries()) {
      table.update(String(i), { rate: rate * (0.95 + 0.1 * draw(`${round}/${i}`)) })
    }
    return balance(table, brokers, 1)
  })
  assert.ok(deviation(table, brokers, 'heldRate') <= 0.2)
  assert.deepEqual(moves.slice(100).filter(Boolean), [])
})

test('the balancer does not move a single hot range', () => {
  assert.equal(balance(tableOf([rangeOn([0, 1, 2], 100 * MIB)]), brokersOf(6), 60), 0)
})

test('a planned roll keeps the leader and avoids busy brokers', () => {
  const range = rangeOn([0, 1], MIB)
  const table = tableOf([range, rangeOn([0, 1], 10 * MIB), rangeOn([2])])
  assert.deepEqual(new Striping(table, brokersOf(3)).next(range, 2, ''), [0, 2].map(idOf))
})

test('a planned roll prefers brokers with more free space, but never two on one host', () => {
  const range = rangeOn([0, 1])
  const brokers = brokersOf(5).map((one, i) => ({ ...one, host: `h${i % 4}`, freeBytes: 1000 + i }))
  assert.deepEqual(new Striping(tableOf([range]), brokers).next(range, 2, ''), [0, 3].map(idOf))
})

test('the balancer moves replicas off a broker that is low on space', () => {
  const brokers = brokersOf(4).map((one, i) => ({ ...one, freeBytes: i === 0 ? 20 : 1000 }))
  const table = tableOf(Array.from({ length: 40 }, (_, i) => rangeOn([i % 4, (i + 1) % 4])))
  balance(table, brokers, 60)
  assert.ok(table.of(idOf(0)).held <= 5)
})

test('the balancer skips ranges with a rotating leader or a lost replica', () => {
  const ranges = Array.from({ length: 6 }, () => [rangeOn([0, 1, 2], 0, true), rangeOn([0, 1, 9])])
  assert.equal(balance(tableOf(ranges.flat()), brokersOf(3), 60), 0)
})

/** A planner that has found three brokers even, and a function that runs it for some seconds. */
function steady(table: LoadTable): { planner: Planner; run: (seconds: number) => number } {
  const planner = new Planner(table)
  let second = 0
  const run = (seconds: number): number => {
    let moves = 0
    for (const end = second + seconds; second < end; second++)
      moves += planner.plan(brokersOf(3), second * 1000).length
    return moves
  }
  assert.equal(run(5), 0)
  return { planner, run }
}

function addLedByFirst(table: LoadTable, count: number, rate = 0): string[] {
  const ids = Array.from({ length: count }, (_, i) => `added ${i}`)
  for (const id of ids) table.set(id, rangeOn([0, 1, 2], rate))
  return ids
}

const evenTable = (): LoadTable =>
  tableOf([0, 1, 2].map((first) => rangeOn([first, (first + 1) % 3, (first + 2) % 3])))

test('a small imbalance moves nothing until the brokers change', () => {
  const table = evenTable()
  const { planner, run } = steady(table)
  addLedByFirst(table, 4, 1000)
  assert.equal(run(300), 0)
  planner.turns.onBrokersChanged()
  assert.equal(run(60), 2)
})

test('a large imbalance moves ranges only once it has lasted', () => {
  const table = evenTable()
  const { run } = steady(table)
  for (let time = 0; time < 5; time++) {
    const ids = addLedByFirst(table, 30)
    assert.equal(run(25), 0)
    for (const id of ids) table.delete(id)
    assert.equal(run(2), 0)
  }
  addLedByFirst(table, 30)
  run(60)
  const led = brokersOf(3).map(({ node }) => table.of(node).led)
  assert.ok(Math.max(...led) - Math.min(...led) <= 4, led.join())
})

test('a few busy ranges on one leader are spread', () => {
  const table = evenTable()
  const { run } = steady(table)
  addLedByFirst(table, 3, 5 * MIB)
  assert.equal(run(60), 2)
  assert.ok(brokersOf(3).every(({ node }) => table.of(node).stickyLedRate === 5 * MIB))
})

test('group coordinators are spread over the brokers, and then stay', () => {
  const table = tableOf(
    Array.from({ length: 12 }, () => ({ ...rangeOn([0, 1, 2]), coordinates: 'offsets' })),
  )
  const brokers = brokersOf(4)
  const spread = (): number => {
    const moves = coordinatorMoves(table, brokers)
    for (const { id, replicas } of moves) table.update(id, { replicas })
    return moves.length
  }
  let moves = 0
  for (let round = 0; round < 120; round++) moves += spread()
  assert.deepEqual([moves, ...brokers.map(({ node }) => table.of(node).led)], [9, 3, 3, 3, 3])
})

test('load does not move group coordinators', () => {
  const table = evenTable()
  const { run } = steady(table)
  for (const id of addLedByFirst(table, 12))
    table.set(id, { ...rangeOn([0, 1, 2]), coordinates: 'offsets' })
  run(120)
  for (const id of table.coordinatingIds()) assert.equal(table.get(id)?.replicas[0], idOf(0))
})
