import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DatagramSocket } from '../../src/ports/datagrams.ts'
import { FaultInjector } from '../../src/sim/faults/injector.ts'
import type { Fault } from '../../src/sim/faults/steps.ts'
import { NO_SEEDS, SMALL_FILES } from '../../src/sim/settings.ts'
import { driven, settle } from '../support/virtual-time.ts'
import { testContext } from './context.ts'

const HOSTS = ['b1', 'b2', 'b3'] as const

async function rig() {
  const context = testContext(1, {
    brokers: 3,
    expectsFatal: true,
    // Each broker is a cluster of its own, so that it starts whatever happens to the others.
    settings: { ...SMALL_FILES, membership: NO_SEEDS },
  })
  const { world } = context
  const faults = new FaultInjector(context)
  let heard: string[] = []
  const sockets: DatagramSocket[] = []
  for (const host of HOSTS) {
    const { datagrams } = world.process(host).ports
    sockets.push(
      await datagrams.bind({ host, port: 9 }, (_, from) => heard.push(`${from.host}${host}`)),
    )
  }
  const pass = (ms: number): Promise<void> => world.clock.advance(ms, settle)
  /** Pairs of brokers that can communicate within 30 ms, as `b1b2`. */
  const reached = async (): Promise<string> => {
    heard = []
    for (const [i, from] of HOSTS.entries()) {
      for (const to of HOSTS) {
        if (from !== to) sockets[i]?.send(Uint8Array.of(1), { host: to, port: 9 })
      }
    }
    await pass(30)
    return heard.sort().join(' ')
  }
  return { ...context, faults, pass, reached }
}

const ALL = 'b1b2 b1b3 b2b1 b2b3 b3b1 b3b2'

test('an injected network fault affects only the chosen links and directions, until it expires', async () => {
  const cases: readonly (readonly [Fault, string])[] = [
    [{ kind: 'partition', side: ['b1'], way: 'both', forMs: 100 }, 'b2b3 b3b2'],
    [{ kind: 'partition', side: ['b1'], way: 'out', forMs: 100 }, 'b2b1 b2b3 b3b1 b3b2'],
    [{ kind: 'partition', side: ['b1'], way: 'in', forMs: 100 }, 'b1b2 b1b3 b2b3 b3b2'],
    [{ kind: 'cut', from: 'b1', to: 'b2', way: 'both', forMs: 100 }, 'b1b3 b2b3 b3b1 b3b2'],
    [{ kind: 'cut', from: 'b1', to: 'b2', way: 'one', forMs: 100 }, 'b1b3 b2b1 b2b3 b3b1 b3b2'],
    [
      {
        kind: 'slow-link',
        from: 'b3',
        to: 'b1',
        latencyMs: 200,
        bytesPerMs: 100,
        forMs: 100,
      },
      'b1b2 b1b3 b2b1 b2b3 b3b2',
    ],
    [
      {
        kind: 'lossy-link',
        from: 'b3',
        to: 'b1',
        lost: 0,
        doubled: 1,
        late: 0,
        lateMs: 1,
        forMs: 100,
      },
      'b1b2 b1b3 b2b1 b2b3 b3b1 b3b1 b3b2',
    ],
  ]
  for (const [step, expected] of cases) {
    const { faults, reached, pass, counts } = await rig()
    assert.equal(await reached(), ALL)
    faults.take(step)
    assert.equal(await reached(), expected, JSON.stringify(step))
    await pass(300)
    assert.equal(await reached(), ALL, 'over')
    assert.equal(counts.get(step.kind), 1)
  }
})

test('injected partitions heal independently, and clearing faults leaves a permanent partition', async () => {
  const { faults, reached, pass } = await rig()
  faults.take({ kind: 'partition', side: ['b1'], way: 'both', forMs: 100 })
  faults.take({ kind: 'cut', from: 'b1', to: 'b2', way: 'both', forMs: 300 })
  assert.equal(await reached(), 'b2b3 b3b2')
  await pass(100)
  assert.equal(await reached(), 'b1b3 b2b3 b3b1 b3b2')
  await pass(300)
  assert.equal(await reached(), ALL)
  faults.take({ kind: 'partition', side: ['b1', 'b2'], way: 'both', forMs: 10_000 })
  assert.equal(await reached(), 'b1b2 b2b1')
  faults.clearFaults()
  assert.equal(await reached(), ALL)
  faults.cutForEver('b2', 'b3')
  assert.equal(await reached(), 'b1b2 b1b3 b2b1 b3b1')
  await pass(20_000)
  assert.equal(await reached(), 'b1b2 b1b3 b2b1 b3b1')
  faults.take({ kind: 'partition', side: ['b1'], way: 'both', forMs: 100 })
  assert.equal(await reached(), 'b1b2 b1b3 b2b1 b3b1', 'nothing strikes any more')
})

test('the fault injector cuts power to several brokers, wipes and restores disks, and pauses', async () => {
  const { world, faults, cluster, counts, violations, pass } = await rig()
  const { machines } = cluster
  const up = (): string => machines.map(({ ready }) => (ready ? 'up' : 'down')).join(' ')
  for (const machine of machines) machine.start()
  await pass(3000)
  assert.equal(up(), 'up up up')
  const idOf = (broker: number): string | undefined => machines[broker]?.nodeId
  const before = HOSTS.map((_, i) => idOf(i))
  faults.take({ kind: 'power-cut', brokers: [0, 2], keep: 'none', downMs: [10, 1000] })
  await pass(500)
  assert.equal(up(), 'up up down')
  const { streams } = cluster.clientPorts()
  await driven(world.clock, () =>
    assert.rejects(streams.connect({ host: 'b3', port: 2921 }, { timeoutMs: 100 }), /no answer/),
  )
  await pass(3000)
  assert.equal(up(), 'up up up')
  assert.deepEqual(
    HOSTS.map((_, i) => idOf(i)),
    before,
  )
  faults.take({ kind: 'copy', broker: 1 })
  faults.take({ kind: 'wipe', broker: 1, downMs: 10 })
  await pass(3000)
  const afterWipe = idOf(1)
  assert.notEqual(afterWipe, before[1], 'a wiped disk is another broker')
  faults.take({ kind: 'restore', broker: 1, downMs: 10 })
  await pass(3000)
  assert.equal(idOf(1), before[1], 'and the copy is the first again')
  assert.deepEqual([...faults.lacking], [1])
  faults.take({ kind: 'restore', broker: 0, downMs: 10 })
  assert.deepEqual([...faults.lacking], [1], 'of this there is no copy')
  faults.take({ kind: 'pause', broker: 0, forMs: 60_000, timersFirst: false })
  faults.take({ kind: 'pause', broker: 0, forMs: 5, timersFirst: false })
  assert.equal(counts.get('pause'), 1, 'one that is paused already is not paused again')
  assert.deepEqual(violations, [])
})
