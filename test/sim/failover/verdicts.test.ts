// What a verdict that a broker is down gains, and what a wrong one may cost.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FAILOVER_MS } from '../../../src/sim/checkers/pauses.ts'
import { ForcedVerdicts } from '../../../src/sim/faults/forced-verdicts.ts'
import { CLUSTER_PORT, DATA_PORT } from '../../../src/sim/settings.ts'
import { FAULTY, inject } from '../half-failures/faults.ts'
import { type SlowRun, slowRun } from '../slow-brokers/run.ts'

const PEERS = [0, 2]

/** The sum of the shards' terms, which each election raises. */
function terms({ cluster, all }: SlowRun): number {
  const views = all.flatMap((broker) => cluster.machine(broker).shards ?? [])
  const ofShard = (_: unknown, shard: number): number =>
    Math.max(...views.map((shards) => shards.leaderOf(shard)?.term ?? 0))
  return Array.from({ length: views[0]?.count ?? 0 }, ofShard).reduce((sum, term) => sum + term)
}

/** Counts how often the first of its peers finds the broker down. */
function countVerdicts({ cluster, all }: SlowRun, broker: number): () => number {
  const { nodeId } = cluster.broker(broker)
  const { degraded } =
    cluster.machine(all.find((peer) => peer !== broker)).metadata ?? assert.fail()
  let [verdicts, wasDown] = [0, false]
  degraded.onChange(() => {
    if (degraded.isDown(nodeId) && !wasDown) verdicts++
    wasDown = degraded.isDown(nodeId)
  })
  return () => verdicts
}

for (const fault of ['crash', 'freeze'] as const) {
  test(`a ${fault} pauses each of 48 topics for at most ${FAILOVER_MS[fault]} ms, and rolls it once [long]`, () =>
    slowRun(1, async (run) => {
      await run.begin(3)
      await run.createTopics(48)
      run.sendEveryMs = 2
      await run.startLoad(3000)
      const { now, rolls } = run
      const machine = run.cluster.machine(FAULTY)
      if (fault === 'crash') machine.kill()
      else machine.pause(60_000, true)
      await run.cluster.sleep(3000)
      assert.ok(run.slowestSince(now) <= FAILOVER_MS[fault], `${run.slowestSince(now)} ms`)
      assert.equal(run.rolls - rolls, 48)
      const metrics = await run.cluster.machine(PEERS[0]).metrics.render()
      assert.match(metrics, /^eastguard_members_down_total 1$/m)
    }))
}

test('a healthy broker that is declared down costs one roll and one election of what it has', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 6)
    const [{ now, rolls }, termsBefore, { led }] = [run, terms(run), run.shardsOf(FAULTY)]
    new ForcedVerdicts(run).force({ kind: 'declare-down', broker: FAULTY, by: PEERS, forMs: 600 })
    await run.cluster.sleep(100)
    assert.equal(run.openSegmentsOn(FAULTY), 0)
    // It keeps a shard without topics, whose voters wait longer and hear from it meanwhile.
    for (const ms of [190, 300]) {
      await run.cluster.sleep(ms)
      assert.deepEqual([led, run.shardsOf(FAULTY).led], [3, 1])
      assert.deepEqual([run.rolls - rolls, terms(run) - termsBefore], [6, 2])
    }
    await run.untilBack(FAULTY)
    assert.ok(run.slowestSince(now) < 500, `${run.slowestSince(now)} ms`)
  }))

for (const hasUdp of [true, false]) {
  const where = hasUdp ? '' : ', even where UDP is blocked'
  test(`an event loop that is blocked for less than the time-outs causes no roll or election${where} [long]`, () =>
    slowRun(1, async (run) => {
      await run.begin(3)
      const broker = await run.topicWith('leader')
      if (!hasUdp)
        inject(run, { kind: 'no-datagrams', from: run.all, to: run.all, isOneWay: false })
      // Gossip needs some rounds to find that UDP is blocked.
      await run.cluster.sleep(20_000)
      await run.startLoad()
      const verdicts = countVerdicts(run, broker)
      const [{ rolls }, termsBefore] = [run, terms(run)]
      const block = async (ms: number): Promise<void> => {
        run.cluster.machine(broker).pause(ms, true, 'event-loop')
        await run.cluster.sleep(ms + 5050)
      }
      // An election is due 1 s after the last heartbeat, which can be 200 ms old.
      for (const ms of [790, 790]) await block(ms)
      assert.deepEqual([verdicts(), run.rolls, terms(run)], [0, rolls, termsBefore])
      // A range's leader has until the end of its lease. More stalls in a minute would degrade it.
      await block(1400)
      assert.deepEqual([verdicts(), run.rolls], [0, rolls])
    }))
}

const FLAPS = 25

async function freeze(run: SlowRun): Promise<void> {
  run.cluster.machine(FAULTY).pause(900, true)
}

async function refuse(run: SlowRun): Promise<void> {
  const closed = { kind: 'closed-port', ports: [CLUSTER_PORT, DATA_PORT], isSilent: false } as const
  const ends = [
    inject(run, { ...closed, from: PEERS, to: [FAULTY] }),
    inject(run, { ...closed, from: [FAULTY], to: PEERS }),
  ]
  await run.cluster.sleep(150)
  for (const end of ends) end()
}

for (const [flaps, flap] of [
  ['is frozen for 900 ms', freeze],
  ['refuses its peers for 150 ms', refuse],
] as const) {
  test(`a broker that ${flaps} every 3 s is found down ever more rarely [long]`, () =>
    slowRun(1, async (run) => {
      await run.beginLoaded(3, 6)
      const verdicts = countVerdicts(run, FAULTY)
      const [{ rolls }, termsBefore, { led }] = [run, terms(run), run.shardsOf(FAULTY)]
      for (let i = 0; i < FLAPS; i++) await Promise.all([flap(run), run.cluster.sleep(3000)])
      // The quiet periods are 20, 40 and 80 s.
      assert.ok(verdicts() >= 1 && verdicts() <= 3, `${verdicts()} verdicts`)
      const elections = terms(run) - termsBefore
      assert.ok(elections <= 2 * verdicts() * led, `${elections} elections`)
      assert.ok(run.rolls - rolls <= 2 * verdicts() * 6, `${run.rolls - rolls} rolls`)
    }))
}
