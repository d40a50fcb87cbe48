// The table of docs/reference/alerts.md, from the Prometheus rules and the brokers' own rules.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import {
  LAG_MIN,
  QUEUE_DEPTH_MIN,
  REPAIR_STALLED_SECONDS,
  RULES,
} from '../../src/broker/monitoring/rules.ts'
import { MARGIN_REDUCED_MS } from '../../src/broker/monitoring/timings.ts'
import { ID_FILL_ALERT_RATIO } from '../../src/broker/range/id-meter.ts'

interface PrometheusRule {
  readonly alert: string
  readonly for?: string
  readonly labels: { readonly severity: string }
  readonly annotations: { readonly summary: string; readonly runbook: string }
}

/** The thresholds that the rules' summaries leave out. */
const THRESHOLDS: Readonly<Record<string, string>> = {
  MetadataQueueRising: `At least ${QUEUE_DEPTH_MIN} changes are waiting.`,
  LagGrowing: `It is at least ${LAG_MIN.toLocaleString('en-US')} records.`,
  DeduplicationFilling: `It uses ${Math.round(ID_FILL_ALERT_RATIO * 100)}% of that room.`,
  RepairStalled: `It has made no progress for ${REPAIR_STALLED_SECONDS / 60} minutes.`,
  MarginReduced: `Brokers report this only after ${MARGIN_REDUCED_MS / 60_000} minutes.`,
}

export function alertsTable(): string {
  const { groups } = parse(readFileSync('deploy/prometheus/alerts.yml', 'utf8')) as {
    groups: { rules: PrometheusRule[] }[]
  }
  const rows = groups
    .flatMap(({ rules }) => rules)
    .sort((a, b) => (a.labels.severity + a.alert < b.labels.severity + b.alert ? -1 : 1))
    .map(row)
  return `| alert | severity | meaning | pending in brokers | pending in Prometheus |\n|---|---|---|---|---|\n${rows.join('')}`
}

function row({ alert, for: pending = '0s', labels, annotations }: PrometheusRule): string {
  const name = alert.replace('EastGuard', '')
  const own = new Map(Object.entries(RULES)).get(name)
  if (own !== undefined) assert.equal(own.severity, labels.severity, `the severity of ${name}`)
  const meaning = `${annotations.summary} ${THRESHOLDS[name] ?? ''}`.trim()
  const inBrokers = own === undefined ? 'no rule' : duration(own.forMs)
  const runbook = annotations.runbook.replace('docs/', '../')
  return `| [${name}](${runbook}) | ${labels.severity} | ${meaning} | ${inBrokers} | ${pending} |\n`
}

function duration(ms: number): string {
  return ms < 60_000 ? `${ms / 1000}s` : `${ms / 60_000}m`
}
