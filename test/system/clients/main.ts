// `make test-clients`: stock Kafka clients in other languages against real brokers.

import { resolve } from 'node:path'
import { test } from 'node:test'
import { Argument, Command } from 'commander'
import { testPages } from '../docs/run-pages.ts'
import { SEPARATE_PAGES } from '../docs/special-cases.ts'
import { compacted } from './compacted.ts'
import { connect } from './connect.ts'
import { CLIENTS } from './consumer-protocol/members.ts'
import { conversion } from './consumer-protocol/scenario.ts'
import { differential } from './differential/differential.ts'
import { DRIVERS, KAFKA_GO } from './drivers.ts'
import { failover } from './failover.ts'
import { Harness } from './harness.ts'
import { java, kcat } from './install.ts'
import { writeKafkaScripts } from './kafka-scripts.ts'
import { testMatrix } from './matrix/matrix.ts'
import { rebalances } from './matrix/rebalances.ts'
import { ROWS } from './matrix/table.ts'
import { mirror } from './mirror.ts'
import { testObjectStore } from './object-store/tests.ts'
import { oidc } from './oidc.ts'
import { order } from './order.ts'
import { sasl } from './sasl.ts'
import { schemas } from './schemas/scenario.ts'
import { streams } from './streams.ts'
import { tools } from './tools.ts'
import { transactions } from './transactions/scenario.ts'
import { WORKERS } from './transactions/workers.ts'

const JAVA_PARTS = [
  ['tools', "Kafka's tools manage topics, configs and groups", tools],
  ['sasl', 'kcat and Java work over SASL_SSL', sasl],
  ['oidc', 'Java and librdkafka log in with JWTs and renew them under load', oidc],
  ['streams', 'Kafka Streams restores its state from a compacted changelog', streams],
  ['connect', 'Kafka Connect resumes after a restart', connect],
  ['mirror', 'MirrorMaker migrates from Apache Kafka and back, as the manual says', mirror],
] as const
const PARTS = [
  'matrix',
  ...DRIVERS.map(({ name }) => name),
  'order',
  'rebalances',
  ...JAVA_PARTS.map(([name]) => name),
  ...CLIENTS.map(({ part }) => part),
  ...new Set(WORKERS.map(({ part }) => part)),
  'differential',
  'schemas',
  'object-store',
  'docs',
]

const command = new Command('test-clients')
  .option('--list', 'print the parts without running them')
  .addArgument(new Argument('[part...]', 'the parts to run; default: all').choices(PARTS))
  .parse()
const isListing = command.opts<{ list?: true }>().list === true
if (isListing) console.log(PARTS.join('\n'))
const wanted = new Set(isListing ? [] : command.args.length === 0 ? PARTS : command.args)

if (wanted.has('matrix')) {
  const { MATRIX_ROWS: rows, MATRIX_EVENTS: events, MATRIX_CLUSTERS: clusters } = process.env
  testMatrix({ rows, events, clusters })
}
const drivers = DRIVERS.filter(({ name }) => wanted.has(name))
if (drivers.length > 0) {
  const names = drivers.map(({ name }) => name).join(', ')
  test(`${names}: no loss or duplicates across a crash, joins, splits and a merge`, () => {
    for (const driver of drivers) driver.install()
    return Harness.run((harness) => failover(harness, drivers))
  })
}
for (const driver of wanted.has('go') ? [...drivers, KAFKA_GO] : drivers) {
  test(`${driver.name}: groups read a compacted topic to its end and commit it`, () => {
    driver.install()
    return Harness.run((harness) => compacted(harness, driver))
  })
}
if (wanted.has('order'))
  test('order: default producers keep key order through planned changes', () => Harness.run(order))
for (const row of ROWS.filter(({ mode }) => mode === 'safe-consumer' && wanted.has('rebalances'))) {
  test(`rebalances: ${row.name} reads every record after a crash during a rebalance`, () => {
    row.client.command()
    return Harness.run((harness) => rebalances(harness, row))
  })
}
for (const [name, title, body] of JAVA_PARTS) {
  if (!wanted.has(name)) continue
  test(`${name}: ${title}`, () => {
    java()
    return Harness.run(body)
  })
}
for (const client of CLIENTS.filter(({ part }) => wanted.has(part))) {
  for (const classic of ['eager', 'cooperative'] as const) {
    test(`${client.part}: ${classic} members are converted and back, and outlive a coordinator`, () => {
      client.command()
      return Harness.run((harness) => conversion(harness, client, classic))
    })
  }
}
for (const worker of WORKERS.filter(({ part }) => wanted.has(part))) {
  test(`${worker.part}: ${worker.name} has exact totals after kills and a split`, () => {
    kcat()
    worker.install()
    return Harness.run((harness) => transactions(harness, worker))
  })
}
if (wanted.has('differential'))
  test('differential: EastGuard answers as Apache Kafka does', () => Harness.run(differential))
if (wanted.has('schemas'))
  test("schemas: eg-cli and the console decode the records of Confluent's serializers", schemas)
if (wanted.has('object-store')) testObjectStore()
if (wanted.has('docs')) {
  kcat()
  java()
  writeKafkaScripts('build/clients')
  process.env['PATH'] = `${resolve('build/clients')}:${process.env['PATH']}`
  const pages = ['kafka/start', 'reference/kafka-configs']
  const cluster = 'bash run_cluster.sh; eg-cli create-topic orders'
  testPages(
    'the Kafka pages',
    pages.map((name) => `docs/${name}.md`),
    cluster,
  )
  for (const { page, before } of SEPARATE_PAGES)
    if (page.includes('kafka')) testPages(page, [page], before)
}
