import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { TurnScheduler, type Weight } from '../../../../src/broker/memory/turn-scheduler.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { driven } from '../../../support/virtual-time.ts'

/** Time also passes while work runs. */
class BusyClock extends SimClock {
  busyMs = 0
  turns = 0

  override monotonic(): number {
    return super.monotonic() + this.busyMs
  }

  override nextTurn(run: () => void): void {
    super.nextTurn(() => {
      this.turns++
      run()
    })
  }
}

test('a turn starts work for 10 ms and at most one heavy piece, and all work runs in order', async () => {
  for (let seed = 1; seed <= seedCount(1000, 30); seed++) {
    const rng = prng(seed)
    const clock = new BusyClock()
    const scheduler = new TurnScheduler(clock, 1)
    const turns = new Map<number, { ms: number; heavy: number }>()
    const last = { light: -1, heavy: -1 }
    const run = (_: unknown, index: number): Promise<void> => {
      const weight: Weight = rng.below(5) === 0 ? 'heavy' : 'light'
      return scheduler.run(weight, () => {
        const turn = turns.get(clock.turns) ?? { ms: 0, heavy: 0 }
        turns.set(clock.turns, turn)
        assert.ok(turn.ms < 10 && index > last[weight], `seed ${seed}`)
        assert.ok(weight === 'light' || ++turn.heavy === 1, `seed ${seed}`)
        last[weight] = index
        const ms = rng.below(weight === 'heavy' ? 100 : 4)
        turn.ms += ms
        clock.busyMs += ms
      })
    }
    await driven(clock, () => Promise.all(Array.from({ length: 100 }, run)))
  }
})

test('light work goes first, but does not starve heavy work', async () => {
  const clock = new SimClock()
  const scheduler = new TurnScheduler(clock, 1)
  const order: Weight[] = []
  const weights: Weight[] = ['light', 'heavy', ...Array<Weight>(100).fill('light')]
  await driven(clock, () =>
    Promise.all(weights.map((weight) => scheduler.run(weight, () => order.push(weight)))),
  )
  assert.equal(order.indexOf('heavy'), 16)
})

test('heavy work pauses after a slow turn for as long as it took, and light work goes on', async () => {
  const clock = new BusyClock()
  const scheduler = new TurnScheduler(clock, 1)
  const startedAt = await driven(clock, () =>
    Promise.all([
      scheduler.run('heavy', () => (clock.busyMs += 300)),
      scheduler.run('heavy', () => clock.monotonic()),
      scheduler.run('light', () => clock.monotonic()),
    ]),
  )
  assert.deepEqual(startedAt, [300, 600, 300])
})

test('no more pieces run than there are permits, and a failure frees its permit', async () => {
  const clock = new SimClock()
  const scheduler = new TurnScheduler(clock, 3)
  let running = 0
  let most = 0
  const fail = async (): Promise<void> => {
    most = Math.max(most, ++running)
    await new Promise<void>((resolve) => clock.after(5, resolve))
    running--
    throw new Error('failed')
  }
  await driven(clock, () =>
    Promise.allSettled(Array.from({ length: 20 }, () => scheduler.run('light', fail))),
  )
  assert.equal(most, 3)
})
