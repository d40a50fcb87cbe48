// `perf produce` against simulated brokers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RangeWorkMeter } from '../../../src/broker/range/range-work-meter.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { Rig } from '../../support/cli/rig.ts'
import { simulate } from '../../support/simulate.ts'
import { withoutPeerMethod } from '../listeners/kafka/support.ts'

/** The event loops are busy for 10, 20 and 30 % of the time. */
function withBusyLoops(body: (cluster: Cluster) => Promise<void>): Promise<void> {
  let brokers = 0
  return simulate(
    {
      brokers: 3,
      diskLatencyMs: 20,
      warmUpMs: 8000,
      ports: ({ clock, metrics }) => {
        const share = ++brokers / 10
        return { metrics: { ...metrics, eventLoopBusyMs: () => share * clock.monotonic() } }
      },
    },
    body,
  )
}

async function perf(cluster: Cluster, flags: string) {
  await cluster.admin.createTopic('t', { policy: { partitions: 1 } })
  const rig = new Rig()
  let startMs = 0
  rig.connect = () => {
    startMs = cluster.now
    return cluster.connect()
  }
  const { code, out, err } = await rig.run(`perf produce t --json ${flags}`.split(' '))
  assert.equal(code, 0, err)
  const report = JSON.parse(out) as Record<string, number | null>
  return { report, clients: rig.seeds.length, ms: cluster.now - startMs, err }
}

test('--clients sends a request per record, and reports the busiest loop and the time of all', (t) =>
  withBusyLoops(async (cluster) => {
    const batches = t.mock.method(RangeWorkMeter.prototype, 'onBatch')
    const { report, clients, ms } = await perf(cluster, '--clients 4 --records 200')
    assert.deepEqual([clients, report['clients']], [5, 4])
    const requests = batches.mock.calls.filter(({ arguments: [, , , continues] }) => !continues)
    assert.equal(requests.length, 200)
    assert.equal(report['busiest_loop_utilization']?.toFixed(2), '0.30')
    const share = (200 * (report['loop_us_per_request'] ?? 0)) / 1000 / ms
    assert.ok(share > 0.5 && share <= 0.6, `${share}`)
  }))

test('the loops are not reported while a broker that does not answer may be the busiest', (t) => {
  withoutPeerMethod(t, { name: 'monitor.event-loop' })
  return withBusyLoops(async (cluster) => {
    const { report } = await perf(cluster, '--clients 2 --records 10')
    const { records, busiest_loop_utilization: busiest, loop_us_per_request: cost } = report
    assert.deepEqual([records, busiest, cost], [10, null, null])
  })
})

test('--clients has a limit, and a run that is too short for its cost says so', () =>
  withBusyLoops(async (cluster) => {
    const refused = await new Rig().run('perf produce t --clients 1000000'.split(' '))
    assert.deepEqual([refused.code, /10000/.test(refused.err)], [2, true])
    assert.match((await perf(cluster, '--clients 2 --records 10')).err, /raise --records/)
  }))

test('without --clients, the requests are not counted', () =>
  withBusyLoops(async (cluster) => {
    const { report, clients } = await perf(cluster, '--records 100')
    const { requests_per_second: rate, loop_us_per_request: cost } = report
    assert.deepEqual([clients, rate, cost], [1, null, null])
    assert.ok(Number(report['busiest_loop_utilization']) > 0.2)
  }))
