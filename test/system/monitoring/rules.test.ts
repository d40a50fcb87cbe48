// Alert rules, series limits and the health command, without brokers.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { WAITING_STATES } from '../../../src/broker/common/timeouts.ts'
import { NAMED_SERIES_MAX, TrafficMeter } from '../../../src/broker/common/traffic.ts'
import { AlertTracker, alertOf } from '../../../src/broker/monitoring/alert-tracker.ts'
import { largest } from '../../../src/broker/monitoring/exporter.ts'
import { brokerConditions, RULES } from '../../../src/broker/monitoring/rules.ts'
import { Trend } from '../../../src/broker/monitoring/trend.ts'
import { promMetrics } from '../../../src/io/metrics/prom-metrics.ts'
import type { Alert } from '../../../src/model/cluster/monitoring.ts'
import { Rig } from '../../support/cli/rig.ts'
import { missing, projectFile } from './prometheus.ts'

const RULE_TESTS = ['alerts.test.yml', 'upgrade.test.yml']

test('promtool accepts the configuration and the rule tests', { skip: missing('promtool') }, () => {
  const options = { cwd: projectFile('deploy/prometheus'), encoding: 'utf8' } as const
  for (const command of ['check config prometheus.yml', `test rules ${RULE_TESTS.join(' ')}`]) {
    assert.match(execFileSync('promtool', command.split(' '), options), /SUCCESS/)
  }
})

test('every alert has a Prometheus rule, a rule test and a runbook', () => {
  const read = (path: string): string => readFileSync(projectFile(path), 'utf8')
  const rules: readonly string[] =
    read('deploy/prometheus/alerts.yml').match(/(?<=alert: EastGuard)\w+/g) ?? []
  const tests = RULE_TESTS.map((name) => read(`deploy/prometheus/${name}`)).join('')
  for (const name of Object.keys(RULES)) assert.ok(rules.includes(name), name)
  for (const name of rules) {
    assert.ok(tests.includes(`EastGuard${name}\n`), name)
    assert.ok(read('docs/operate/alerts.md').includes(`### ${name}\n`), name)
  }
})

test('the timeouts reference page lists exactly the labels of the timeout metric', () => {
  const page = readFileSync(projectFile('docs/reference/timeouts.md'), 'utf8')
  assert.deepEqual(new Set(page.match(/(?<=\| `)\w+(?=` \|$)/gm)), new Set(WAITING_STATES))
})

test('the metadata queue alert needs three rising windows and a deep queue', () => {
  const fires = (...depths: number[]): boolean => {
    const trend = new Trend()
    const depth = depths.at(-1) ?? 0
    for (const [minute, value] of [...depths, depth].entries()) trend.add(value, minute * 60_000)
    const queue = { depth, rises: trend.rises }
    const disk = { freeShare: 1, isFull: false }
    const broker = {
      number: 1,
      queue,
      disk,
      damaged: 0,
      quarantined: 0,
      failedAssertions: 0,
      peersWithoutUdp: 0,
      isRetentionHeld: false,
      isCollectionSuspended: false,
      repairStalledSeconds: 0,
      failingCompactions: 0,
      compactionDelaySeconds: 0,
      idFillRatio: 0,
      idMemoryRatio: 0,
      stalledPartitions: 0,
      schedules: { lateSeconds: 0, loadingSeconds: 0, memoryRatio: 0 },
    }
    return [...brokerConditions(broker)].length > 0
  }
  assert.equal(fires(0, 10, 20, 30), true)
  assert.equal(fires(10, 20, 30), false)
  assert.equal(fires(0, 10, 5, 20, 30), false)
  assert.equal(fires(0, 10, 20, 30, 30), false)
  assert.equal(fires(0, 1, 2, 3), false)
})

test('the DrainStalled alert fires once after five minutes without progress, and progress clears it', () => {
  const events: string[] = []
  let minute = 0
  const tracker = new AlertTracker({
    onFired: () => events.push(`fired at ${minute}`),
    onCleared: () => events.push(`cleared at ${minute}`),
  })
  for (const progress of [9, 9, 8, 8, 8, 8, 8, 8, 8, 7, 7]) {
    tracker.update([{ name: 'DrainStalled', subject: '4', message: '', progress }], minute * 60_000)
    minute++
  }
  assert.deepEqual(events, ['fired at 7', 'cleared at 9'])
})

test('topics beyond the metrics series limit share one series', () => {
  const meter = new TrafficMeter()
  for (let i = 0; i < NAMED_SERIES_MAX + 7; i++) {
    meter.onProduced({ topic: { name: `t${i}` }, deleted: false }, 1, 10)
  }
  const series = new Map(meter.byTopic())
  assert.equal(series.size, NAMED_SERIES_MAX + 1)
  assert.equal(series.get('')?.producedRecords, 7)
})

test('groups with the largest values keep their own escaped label, and the rest are summed', async () => {
  const metrics = promMetrics(false)
  const read = () => largest('group', 1, Object.entries({ a: 1, 'b"\\\n': 9, c: 2 }))
  metrics.family({ name: 'lag', help: 'Lag', type: 'gauge', read })
  assert.deepEqual((await metrics.render()).match(/^lag.*/gm), [
    String.raw`lag{group="b\"\\\n"} 9`,
    'lag{group=""} 3',
  ])
})

test('eg-cli health fails only while an alert is firing', async (t) => {
  const health = (alerts: readonly Alert[], ...flags: string[]) => {
    const rig = new Rig()
    const admin = rig.client.admin()
    t.mock.method(rig.client, 'admin', () => ({ ...admin, listAlerts: async () => alerts }))
    return rig.run(['health', ...flags])
  }
  const after = (ms: number) => [
    alertOf({ name: 'UnderReplicated', subject: '', message: 'm' }, ms),
  ]
  assert.deepEqual(await health([]), { code: 0, out: 'healthy: no alerts\n', err: '' })
  const pending = await health(after(119_000))
  assert.equal(pending.code, 0)
  assert.match(pending.out, /UnderReplicated\W+pending\W+warning\W+119 s/)
  const firing = await health(after(120_000), '--json')
  assert.equal(firing.code, 1)
  const { healthy, alerts } = JSON.parse(firing.out)
  assert.deepEqual([healthy, alerts[0].state, alerts[0].active_ms], [false, 'firing', 120_000])
})
