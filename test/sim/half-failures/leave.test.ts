// Writes leave a broker that half works, stay away, and return when the fault ends. Times are virtual.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HalfFailure } from '../../../src/sim/faults/half-failures.ts'
import { statusAt } from '../../support/probes.ts'
import { NORMAL_MS, type SlowRun, slowRun } from '../slow-brokers/run.ts'
import {
  CLUSTER_PORT_CLOSED,
  canStop,
  DATA_PORT_CLOSED,
  FAULTY,
  HUNG,
  inject,
  LARGE_PACKETS,
  PARTIAL_CUT,
} from './faults.ts'

const FAULTS: readonly (readonly [string, HalfFailure, withinMs: number, alert: RegExp])[] = [
  [
    'whose syncs never return',
    HUNG,
    5000,
    /^a disk sync on broker \d did not return within \d+ s$/,
  ],
  ['whose cluster port is closed', CLUSTER_PORT_CLOSED, 10_000, /broker \d \(cluster port\)/],
  ['whose data port is closed', DATA_PORT_CLOSED, 10_000, /broker \d \(data port\)/],
  ['that loses large packets', LARGE_PACKETS, 15_000, /^broker \d gets no answer from broker \d/],
]

async function alerts(run: SlowRun, asked: number): Promise<readonly string[]> {
  await using client = run.newClient(undefined, [asked])
  return (await client.admin().listAlerts()).map(({ message }) => message)
}

async function pausesOnce(run: SlowRun, withinMs: number): Promise<void> {
  await run.cluster.sleep(withinMs)
  assert.ok(run.slowestSince(run.now - withinMs) < withinMs)
  const { now, rolls, openReplicas } = run
  // Longer than any back-off of a range.
  await run.cluster.sleep(15_000)
  assert.ok(run.slowestSince(now) < NORMAL_MS, `${run.slowestSince(now)} ms`)
  // A range that rolled before the faulty brokers were known may roll once more, to get back a replica.
  assert.equal(run.rolls - rolls, run.openReplicas - openReplicas)
}

for (const [index, [name, fault, withinMs, alert]] of FAULTS.entries()) {
  test(`a broker ${name} is left, counts as lost, and is taken back${index > 0 ? ' [long]' : ''}`, () =>
    slowRun(1, async (run) => {
      run.valueBytes = 2000
      await run.beginLoaded(3, 8)
      const recover = inject(run, fault)
      await pausesOnce(run, withinMs)
      assert.deepEqual(run.degraded, [FAULTY])
      assert.deepEqual([run.openSegmentsOn(FAULTY), run.shardsOf(FAULTY).led], [0, 0])
      assert.ok((await alerts(run, 0)).some((message) => alert.test(message)))
      for (const asked of run.all) {
        assert.equal(await canStop(run, asked, 2), false)
        assert.ok(!(await alerts(run, asked)).some((message) => /did not report/.test(message)))
        const status = await statusAt(run.cluster, asked, '/readyz/connected')
        assert.equal(status, asked === FAULTY && fault !== HUNG ? 503 : 200)
      }
      assert.equal(await canStop(run, 0, FAULTY), true)
      recover()
      await run.untilBack(FAULTY)
      await run.cluster.until('a broker can stop again', () => canStop(run, 0, 2))
      await run.cluster.until('the alerts clear', async () => (await alerts(run, 0)).length === 0)
    }))

  test(`an idle broker ${name} counts as lost at once [long]`, () =>
    slowRun(1, async (run) => {
      await run.begin(3)
      await run.createTopics(2)
      await run.cluster.until('a broker can stop', () => canStop(run, 0, 2))
      inject(run, fault)
      assert.equal(await canStop(run, 0, 2), false)
    }))
}

test('after a cut between two brokers, one is left and the third coordinates and cannot stop', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 8)
    inject(run, PARTIAL_CUT)
    await pausesOnce(run, 10_000)
    const [left = assert.fail(), ...others] = run.degraded
    assert.deepEqual([others, run.openSegmentsOn(left), run.shardsOf(1).led], [[], 0, 8])
    for (const asked of run.all) assert.equal(await canStop(run, asked, 1), false)
    assert.deepEqual([await canStop(run, 1, 0), await canStop(run, 1, 2)], [true, true])
    const links = (await alerts(run, 1)).filter((message) => /cluster and data port/.test(message))
    assert.equal(links.length, 2)
  }))

test('five brokers with a cut between two zones of two can lose none [long]', () =>
  slowRun(1, async (run) => {
    run.zones = ['a', 'a', 'b', 'c', 'c']
    await run.beginLoaded(5, 8)
    const margin = async (): Promise<number> =>
      (await run.newClient(undefined, [2]).admin().describeMargin()).brokers
    await run.cluster.until('the margin is full', async () => (await margin()) === 2)
    inject(run, { kind: 'partial-cut', from: [0, 1], to: [3, 4], isOneWay: false })
    await pausesOnce(run, 10_000)
    assert.match(run.degraded.join(), /^(0,1|3,4)$/)
    assert.equal(await margin(), 0)
  }))

test('a fail-over across a cut takes no replacement from beyond the cut [long]', () =>
  slowRun(1, async (run) => {
    run.zones = ['a', 'a', 'b', 'c', 'c']
    run.sendEveryMs = 20
    await run.beginLoaded(5, 16)
    inject(run, { kind: 'partial-cut', from: [0, 1], to: [3, 4], isOneWay: false })
    await run.cluster.sleep(10_000)
    assert.deepEqual(run.pausedRepeatedly(1000), [])
  }))

test('ten times as many topics leave a hung broker within 5 s [long]', () =>
  slowRun(1, async (run) => {
    run.sendEveryMs = 4
    await run.begin(3, { metadata_shards: 32 })
    await run.createTopics(240)
    await run.startLoad(2000)
    inject(run, HUNG)
    await pausesOnce(run, 5000)
  }))

test('a fault that returns keeps the broker out for a quiet period [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 2)
    for (const quietMs of [0, 20_000, 40_000]) {
      const recover = inject(run, DATA_PORT_CLOSED)
      await run.cluster.sleep(8000)
      recover()
      const { now } = run
      await run.cluster.until('it returns', () => run.degraded.length === 0, quietMs + 5000)
      assert.ok(run.now - now >= quietMs)
      await run.untilBack(FAULTY)
    }
  }))

test('without UDP, everything works, one kind of alert says why, and a crash is still noticed', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 2, { segmentEntries: 100 })
    const { now } = run
    inject(run, { kind: 'no-datagrams', from: run.all, to: run.all, isOneWay: false })
    await run.cluster.sleep(20_000)
    assert.ok(run.slowestSince(now) < NORMAL_MS)
    const message = /^brokers that answer broker \d over TCP but not over UDP: 2$/
    assert.deepEqual(
      (await alerts(run, 0)).map((text) => message.test(text)),
      [true, true, true],
    )
    run.cluster.kill(2)
    const isDead = async (): Promise<boolean> =>
      (await run.client.admin().describeCluster()).brokers.some(({ state }) => state === 'dead')
    await run.cluster.until('the broker is declared dead', isDead, 15_000)
    await run.start(2)
    await run.untilBack(2)
  }))

for (const [name, earlier, later, withinMs] of [
  ['a hung disk', HUNG, { ...HUNG, broker: 0 }, 5000],
  ['a broken link', DATA_PORT_CLOSED, { ...LARGE_PACKETS, from: [1, 2], to: [0] }, 15_000],
] as const) {
  test(`a broker in its quiet period after ${name} gives its place to one that fails now [long]`, () =>
    slowRun(1, async (run) => {
      run.valueBytes = 2000
      await run.beginLoaded(3, 4)
      for (const ms of [8000, 8000, 20_000]) {
        await run.cluster.until('it is back', () => run.degraded.length === 0, 60_000)
        const recover = inject(run, earlier)
        await run.cluster.sleep(ms)
        recover()
        await run.cluster.sleep(4000)
      }
      assert.deepEqual(run.degraded, [FAULTY])
      assert.deepEqual(
        (await alerts(run, 0)).filter((text) => /sync|answer/.test(text)),
        [],
      )
      inject(run, later)
      await pausesOnce(run, withinMs)
      assert.deepEqual(run.degraded, [0])
    }))
}

for (const restarted of [0, 2]) {
  test(`a broken link is found again after broker ${restarted} restarts [long]`, () =>
    slowRun(1, async (run) => {
      await run.beginLoaded(3, 4)
      inject(run, PARTIAL_CUT)
      await run.cluster.sleep(10_000)
      const { degraded } = run
      run.cluster.kill(restarted)
      await run.start(restarted)
      await pausesOnce(run, 20_000)
      assert.deepEqual([run.degraded, run.shardsOf(1).led], [degraded, 8])
    }))
}

test('a follower with 500 ms syncs is left within 1.5 s, and a killed one within 100 ms', () =>
  slowRun(1, async (run) => {
    await run.begin(3)
    const follower = await run.topicWith('follower')
    await run.startLoad()
    const slowedMs = run.now
    const recover = run.slowDisk(follower, () => 500)
    await run.cluster.sleep(4000)
    assert.ok(run.lastSlowSendMs(NORMAL_MS) - slowedMs < 1500)
    recover()
    await run.untilBack(follower)
    await run.cluster.sleep(5000)
    assert.notEqual(run.replicasOf(run.topics[0] ?? '')[0], follower)
    const killedMs = run.now
    run.cluster.kill(follower)
    await run.cluster.sleep(3000)
    assert.ok(run.slowestSince(killedMs) < 100, `${run.slowestSince(killedMs)} ms`)
  }))

test('lost large packets are found although only acknowledgements go that way [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 1)
    const [leader = 0, ...followers] = run.replicasOf(run.topics[0] ?? '')
    // Just after the periodic survey of the margin, which sends large packets too.
    await run.cluster.sleep(31_000 - (run.now % 30_000))
    const recover = inject(run, { ...LARGE_PACKETS, from: followers, to: [leader], isOneWay: true })
    await run.cluster.sleep(15_000)
    assert.deepEqual(run.degraded, [leader])
    recover()
  }))
