// A slow start or a freeze is not a broken link, and does not hide one.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type SlowRun, slowRun } from '../slow-brokers/run.ts'
import { CLUSTER_PORT_CLOSED, DATA_PORT_CLOSED, FAULTY, inject, PARTIAL_CUT } from './faults.ts'

function hasBrokenLink({ cluster }: SlowRun): boolean {
  return cluster.machines.some(({ metrics }) => metrics.readGauge('eastguard_unreachable_brokers'))
}

async function staysSound(run: SlowRun, ms: number): Promise<void> {
  for (const startMs = run.now; run.now < startMs + ms; await run.cluster.sleep(100))
    assert.ok(!hasBrokenLink(run), `a link is broken after ${run.now - startMs} ms`)
}

/** The broker gossips, but does not serve its cluster port for this long. */
function slowJournal(run: SlowRun, broker: number, forMs: number): void {
  const untilMs = run.now + forMs
  run.cluster.machine(broker).disk.before = ({ kind, path }) =>
    kind === 'write' && path.startsWith('journal/') && run.now < untilMs
      ? run.cluster.sleep(untilMs - run.now)
      : undefined
}

for (const journalMs of [3500, 10_000]) {
  test(`a returning broker that opens its journal for ${journalMs} ms has no broken link [long]`, () =>
    slowRun(1, async (run) => {
      await run.begin(3)
      await run.cluster.stop(FAULTY)
      await run.cluster.sleep(10_000)
      slowJournal(run, FAULTY, journalMs)
      await Promise.all([run.start(FAULTY), staysSound(run, journalMs + 12_000)])
    }))
}

test('brokers that start together have no broken link to the one that replays longest', () =>
  slowRun(1, async (run) => {
    await run.begin(3)
    await run.createTopics(3)
    for (const broker of run.all) run.cluster.kill(broker)
    run.slowStart(FAULTY, 30_000)
    await Promise.all([...run.all.map((broker) => run.start(broker)), staysSound(run, 40_000)])
  }))

test('a data port that answers late after a start is not a broken link [long]', () =>
  slowRun(1, async (run) => {
    await run.beginLoaded(3, 3)
    await run.cluster.stop(FAULTY)
    const open = inject(run, DATA_PORT_CLOSED)
    await run.start(FAULTY)
    await staysSound(run, 7000)
    open()
    await staysSound(run, 10_000)
  }))

for (const [fault, broker, withinMs] of [
  [DATA_PORT_CLOSED, FAULTY, 15_000],
  [PARTIAL_CUT, 2, 17_000],
] as const) {
  test(`a ${fault.kind} that is there at a start is found [long]`, () =>
    slowRun(1, async (run) => {
      await run.beginLoaded(3, 3)
      await run.cluster.stop(broker)
      const heal = inject(run, fault)
      const started = run.start(broker)
      await run.cluster.until('the link is broken', () => hasBrokenLink(run), withinMs)
      heal()
      await started
    }))
}

for (const [port, fault, frozenMs, lateMs] of [
  ['data port', DATA_PORT_CLOSED, 4000, 2000],
  ['data port', DATA_PORT_CLOSED, 20_000, 5000],
  ['cluster port', CLUSTER_PORT_CLOSED, 4000, 2000],
  ['cluster port', CLUSTER_PORT_CLOSED, 20_000, 5000],
] as const) {
  test(`a ${port} that answers late after a freeze of ${frozenMs} ms is not a broken link [long]`, () =>
    slowRun(1, async (run) => {
      await run.beginLoaded(3, 3)
      await run.cluster.sleep(10_000)
      run.cluster.machine(FAULTY).pause(frozenMs, true)
      const open = inject(run, fault)
      await staysSound(run, frozenMs + lateMs)
      open()
      await staysSound(run, 10_000)
    }))
}

for (const [port, fault] of [
  ['data port', DATA_PORT_CLOSED],
  ['cluster port', CLUSTER_PORT_CLOSED],
] as const) {
  test(`a ${port} that closes during a freeze is found [long]`, () =>
    slowRun(1, async (run) => {
      await run.beginLoaded(3, 3)
      run.cluster.machine(FAULTY).pause(20_000, true)
      const open = inject(run, fault)
      await staysSound(run, 20_000)
      await run.cluster.until('the link is broken', () => hasBrokenLink(run), 15_000)
      open()
    }))
}
