import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../../src/base/scope.ts'
import { MemoryBudget } from '../../../../src/broker/memory/budget.ts'
import type { PoolName } from '../../../../src/model/memory-limits.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import {
  defaultBudget,
  IDLE_CLIENT,
  limitsWith,
  poolsInUse,
} from '../../../support/broker/memory.ts'
import { settle } from '../../../support/virtual-time.ts'

/** Pools whose main part has 12 MiB. */
class Rig {
  readonly clock = new SimClock()
  readonly budget = new MemoryBudget(
    new Scope(this.clock),
    limitsWith({ responses: 16 * MIB, polls: 16 * MIB }),
  )
  readonly events: string[] = []

  /** A client that holds `bytes` and always has as many left to read. */
  hold(name: string, pool: PoolName, bytes: number, bytesPerSecond: number): void {
    const leave = (event: string): void => {
      this.events.push(`${event} ${name}`)
      memory.close()
    }
    const memory = this.budget.open({
      transfers: () => [
        { pendingBytes: bytes, doneBytes: (this.clock.monotonic() / 1000) * bytesPerSecond },
      ],
      finishPolls: () => leave('finished'),
      evict: () => leave('evicted'),
    })
    memory.lastingCharge(pool).set(bytes)
  }

  wait(pool: PoolName, bytes: number): void {
    const charge = this.budget.open(IDLE_CLIENT).charge(pool)
    void charge.add(bytes).then(() => this.events.push('granted'))
  }

  async after(ms: number): Promise<string[]> {
    await this.clock.advance(ms, settle)
    return this.events
  }
}

test('a stalled client keeps its memory while nobody waits', async () => {
  const rig = new Rig()
  rig.hold('stalled', 'responses', 12 * MIB, 0)
  assert.deepEqual(await rig.after(60_000), [])
})

test('stalled clients are disconnected, largest first, only until the waiters fit', async () => {
  const rig = new Rig()
  for (const mib of [1, 5, 2, 4]) rig.hold(`${mib} MiB`, 'responses', mib * MIB, 0)
  rig.wait('responses', 6 * MIB)
  assert.deepEqual(await rig.after(1400), [])
  assert.deepEqual(await rig.after(60_000), ['evicted 5 MiB', 'evicted 4 MiB', 'granted'])
  assert.equal(rig.budget.evictions, 2)
})

test('a slow client stays if it will finish within 30 s', async () => {
  const rig = new Rig()
  rig.hold('slow', 'responses', 8 * MIB, (8 * MIB) / 29)
  rig.hold('too slow', 'responses', 4 * MIB, (4 * MIB) / 31)
  rig.wait('responses', 12 * MIB)
  assert.deepEqual(await rig.after(20_000), ['evicted too slow'])
})

test('a client that has been reading stays while its send buffer hides its progress', async () => {
  const rig = new Rig()
  let isReading = true
  let doneBytes = 20 * MIB
  const memory = rig.budget.open({
    ...IDLE_CLIENT,
    transfers: () => [{ pendingBytes: 12 * MIB, doneBytes, isBuffered: true }],
    evict: () => memory.close(),
  })
  memory.lastingCharge('responses').set(12 * MIB)
  rig.wait('responses', MIB)
  // Linux reports a socket as writable only when a third of its buffer is free.
  const step = (): void => {
    doneBytes += 1.5 * MIB
    if (isReading) rig.clock.after(1700, step)
  }
  rig.clock.after(1700, step)
  assert.deepEqual(await rig.after(20_000), [])
  isReading = false
  assert.deepEqual(await rig.after(8000), ['granted'])
})

test('a stalled client stays if disconnecting it would not help the waiters', async () => {
  const rig = new Rig()
  rig.hold('slow', 'responses', 12 * MIB, MIB)
  rig.hold('in the reserve', 'responses', 1000, 0)
  rig.hold('in another pool', 'polls', MIB, 0)
  rig.wait('responses', MIB)
  assert.deepEqual(await rig.after(10_000), [])
})

test('stalled clients that fill the reserve are disconnected for a small waiter', async () => {
  const rig = new Rig()
  rig.hold('slow', 'responses', 12 * MIB, MIB)
  for (let i = 0; i < 16; i++) rig.hold('small', 'responses', MIB / 4, 0)
  rig.wait('responses', 1000)
  assert.deepEqual(await rig.after(10_000), ['evicted small', 'granted'])
})

test('large long polls are answered early when others wait, and small ones are not', async () => {
  const rig = new Rig()
  rig.hold('large', 'polls', 12 * MIB, 100 * MIB)
  rig.hold('small', 'polls', 1000, 100 * MIB)
  rig.wait('polls', MIB)
  assert.deepEqual(await rig.after(500), ['finished large', 'granted'])
})

test('a response without room is dropped and built again, and a disconnect ends its wait', async () => {
  const rig = new Rig()
  const holder = rig.budget.open(IDLE_CLIENT).charge('responses')
  holder.set(12 * MIB)
  const [stays, leaves] = [rig.budget.open(IDLE_CLIENT), rig.budget.open(IDLE_CLIENT)]
  let builds = 0
  const build = (): Uint8Array => new Uint8Array(MIB).fill(++builds)
  const charge = stays.charge('responses')
  const response = stays.buildResponse('encode', charge, build)
  const aborted = leaves.buildResponse('encode', leaves.charge('responses'), build)
  await rig.after(100)
  leaves.close()
  await assert.rejects(aborted, { code: 'ABORTED' })
  holder.release()
  await rig.after(100)
  assert.deepEqual([(await response)[0], charge.bytes], [3, MIB])
  charge.release()
  assert.deepEqual(poolsInUse(rig.budget), [])
})

test('a request that would fill the pool of ordinary ones does not make them wait', () => {
  const budget = defaultBudget()
  const [first, second] = [budget.open(IDLE_CLIENT), budget.open(IDLE_CLIENT)]
  for (const isPoll of [false, true]) {
    const large = first.charge(first.poolFor(200 * MIB, isPoll))
    assert.ok(large.tryAdd(200 * MIB))
    assert.ok(second.charge(second.poolFor(10 * MIB, isPoll)).tryAdd(10 * MIB))
    assert.ok(!second.charge(second.poolFor(200 * MIB, isPoll)).tryAdd(200 * MIB))
    large.release()
  }
})
