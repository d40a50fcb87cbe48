// Runs rows of the table through events. README.md in the parent folder says how to select them.

import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { test } from 'node:test'
import { Harness } from '../harness.ts'
import { startEastGuard, startKafka } from './clusters.ts'
import { FAULTS, PLANNED, RECREATION } from './events.ts'
import type { Finding } from './history.ts'
import { type Fault, RECIPES, ROWS, type Row } from './table.ts'
import { usersOf, Workload } from './workload.ts'

const CLUSTERS = { eastguard: startEastGuard, kafka: startKafka }
/** With more, the brokers are starved of CPU, and the clients' time-outs of 5 s pass. */
const ROWS_PER_PROCESSOR = 12
const EVENTS = { ...PLANNED, ...FAULTS }

type Event = keyof typeof EVENTS
type Results = ReadonlyMap<Row, readonly Finding[]>
type IsAllowed = (row: Row, finding: Finding) => boolean

/** Patterns for the names. The default is all. */
interface Selection {
  readonly rows?: string | undefined
  readonly events?: string | undefined
  readonly clusters?: string | undefined
}

function matching<K extends string>(table: Record<K, unknown>, pattern: string = ''): K[] {
  return (Object.keys(table) as K[]).filter((name) => new RegExp(pattern).test(name))
}

export function testMatrix(selection: Selection): void {
  const rows = ROWS.filter(({ name }) => new RegExp(selection.rows ?? '').test(name))
  const clusters = matching(CLUSTERS, selection.clusters)
  const events = matching(EVENTS, selection.events)
  assert.ok(rows.length * clusters.length * events.length > 0, 'the selection matches nothing')
  const planned = matching(PLANNED, selection.events)
  // Such an abort fails at times on a Kafka cluster where nothing happens.
  const sound = planned.length > 0 ? rows.filter(({ mode }) => mode !== 'unflushed-abort') : []
  for (const [title, some] of runsOf(sound)) {
    test(`${title}: no client is harmed by ${planned.join(', ')}`, async () =>
      assertUnharmed(await run(clusters[0] ?? assert.fail(), some, planned), isNoticeOfDeletion))
  }
  for (const fault of matching(FAULTS, selection.events)) {
    for (const [title, some] of runsOf(rows))
      test(`${title}: a ${fault} of each broker does only the harm that it does on Kafka`, () =>
        compare(clusters, some, fault))
  }
}

function runsOf(rows: readonly Row[]): [title: string, rows: readonly Row[]][] {
  const length = Math.ceil(rows.length / (ROWS_PER_PROCESSOR * availableParallelism()))
  return Array.from({ length }, (_, at) => [
    `matrix, ${at + 1} of ${length}`,
    rows.filter((_row, i) => i % length === at),
  ])
}

/** A group may see that its topic is gone, and then rebalances. */
function isNoticeOfDeletion({ client, mode }: Row, { harm, detail }: Finding): boolean {
  if (!detail.startsWith(RECREATION)) return false
  if (client.refusesRecreatedTopics && /UNKNOWN_TOPIC_ID|lost records/.test(detail)) return true
  if (client.waitsBeyondLogEnd && mode === 'group' && harm === 'stalled') return true
  return harm === 'rejoins' || (harm === 'errors' && /: error .*unknown.topic/i.test(detail))
}

async function compare(
  clusters: readonly string[],
  rows: readonly Row[],
  fault: Fault,
): Promise<void> {
  for (const cluster of ['kafka', 'eastguard'] as const) {
    if (!clusters.includes(cluster)) continue
    const results = await run(cluster, rows, [fault])
    const isListedFor =
      (column: typeof cluster): IsAllowed =>
      (row, { harm }) =>
        (RECIPES[row.mode] ?? row[column]?.[fault] ?? []).includes(harm)
    for (const line of unexpected(results, isListedFor(cluster)))
      console.log(`not in the table for ${cluster}: ${line}`)
    if (cluster === 'eastguard') assertUnharmed(results, isListedFor('kafka'))
  }
}

function unexpected(results: Results, isAllowed: IsAllowed): string[] {
  return [...results].flatMap(([row, findings]) => {
    const others = findings.filter((finding) => !isAllowed(row, finding))
    return others.length === 0 ? [] : [`${row.name}: ${summary(others)}`]
  })
}

function assertUnharmed(results: Results, isAllowed: IsAllowed): void {
  const harmed = unexpected(results, isAllowed)
  assert.ok(harmed.length === 0, `these clients were harmed:\n${harmed.join('\n')}`)
}

/** The number of findings of each kind, and the first of them. */
function summary(findings: readonly Finding[]): string {
  const kinds = [...new Set(findings.map(({ harm }) => harm))].map((harm) => {
    const same = findings.filter((finding) => finding.harm === harm)
    return `${harm} ${same.length} (${same[0]?.detail.slice(0, 160)})`
  })
  return kinds.join('; ') || 'ok'
}

async function run(
  cluster: keyof typeof CLUSTERS,
  rows: readonly Row[],
  events: readonly Event[],
): Promise<Results> {
  for (const { client } of rows) client.command()
  const results = new Map<Row, readonly Finding[]>()
  await Harness.run(async (harness) => {
    const workload = new Workload(harness, await CLUSTERS[cluster](harness, usersOf(rows)), rows)
    try {
      await workload.step('the start', () => workload.start())
      for (const event of events) await EVENTS[event](workload)
      await workload.check()
      assert.deepEqual(
        workload.feeder.findings.filter(({ harm }) => harm === 'missing'),
        [],
      )
      for (const [row, { findings }] of workload.running) results.set(row, [...findings])
    } finally {
      report(workload, `${cluster}-${events.length === 1 ? events[0] : 'planned'}`)
      await workload.stop()
    }
  })
  return results
}

function report(workload: Workload, name: string): void {
  const dir = `build/matrix/${name}`
  mkdirSync(dir, { recursive: true })
  // Runs with other rows use the same folder.
  const [firstRow] = workload.running.keys()
  for (const [broker, log] of workload.cluster.logs?.() ?? [])
    writeFileSync(`${dir}/${broker}-with-${firstRow?.name}.log`, log)
  console.log(`${name.padEnd(34)}records  moves  result (logs are in ${dir})`)
  for (const { program, records, topic, findings } of workload.running.values()) {
    const counts = [records, workload.moves.get(topic) ?? 0].map((n) => String(n).padStart(7))
    console.log(`${program.name.padEnd(34)}${counts.join('')}  ${summary(findings)}`)
    writeFileSync(`${dir}/${program.name}.log`, program.stderr)
    writeFileSync(`${dir}/${program.name}.history`, program.lines.join('\n'))
  }
}
