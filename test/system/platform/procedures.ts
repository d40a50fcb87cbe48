// What happens to the platform's cluster, with the manual's commands.

import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Client } from '../../../src/client/api.ts'
import { readAll } from '../../support/client/read.ts'
import { Deployment, loginAs } from '../../support/deployment.ts'
import { type LocalBroker, LocalCluster } from '../../support/local-cluster.ts'
import { runProgram } from '../../support/programs.ts'
import { pause } from '../../support/time.ts'
import { idIn, inputOf, nameOf, outputOf, type Place } from './flows.ts'
import type { Restored } from './history.ts'
import type { Services } from './services.ts'

const FROZEN_MS = 20_000
/** Longer than `retention_check_ms`, so that the lowered retention could remove records. */
const MISTAKE_MS = 40_000
const RESUME_MS = 10_000
const SETTLE = ['describe-cluster', '--wait', '300']
const BROKER_AWAY = ['BrokerDown', 'UnderReplicated', 'MarginReduced']

export interface Platform {
  readonly cluster: LocalCluster
  readonly storeUrl: string
  readonly packageDir: string
  readonly retentionMs: number
  readonly services: Services
  readonly violation: (what: string) => void
}

interface Procedure {
  /** The alerts for which it is a cause. */
  readonly alerts: readonly string[]
  /** One of them that must fire. */
  readonly raises?: string
  run(platform: Platform): Promise<void>
}

export const PROCEDURES: Readonly<Record<string, Procedure>> = {
  upgrade: { alerts: BROKER_AWAY, run: upgrade },
  'frozen broker': {
    alerts: [...BROKER_AWAY, 'BrokerDegraded'],
    raises: 'BrokerDown',
    run: freeze,
  },
  replacement: { alerts: BROKER_AWAY, run: replace },
  undo: { alerts: [], run: undo },
  restore: { alerts: [], run: restore },
}

async function cli({ cluster, packageDir }: Platform, ...words: string[]): Promise<void> {
  const env = { ...loginAs('admin').env, EASTGUARD_SEEDS: cluster.seeds.join() }
  const program = join(packageDir, 'build/bin/eg-cli.js')
  const { code, out, err } = await runProgram(process.execPath, [program, ...words], { env })
  assert.equal(code, 0, `eg-cli ${words.join(' ')}\n${out}${err}`)
}

function brokerProgram({ packageDir }: Platform): string {
  return join(packageDir, 'build/bin/eastguard.js')
}

async function upgrade(platform: Platform): Promise<void> {
  const { cluster } = platform
  for (const broker of cluster.brokers) {
    assert.equal(await broker.end('SIGTERM'), 0)
    broker.program = brokerProgram(platform)
    await cluster.start(broker)
    await broker.ready()
    await cli(platform, ...SETTLE)
  }
  await cli(platform, 'finalize-upgrade', '--yes')
  await cli(platform, 'alter-config', 'undo_window_ms=1d')
}

async function freeze(platform: Platform): Promise<void> {
  const broker = platform.cluster.brokers[1] as LocalBroker
  broker.pause()
  await pause(FROZEN_MS)
  broker.resume()
  await cli(platform, ...SETTLE)
}

async function replace(platform: Platform): Promise<void> {
  const { cluster } = platform
  const broker = cluster.brokers[2] as LocalBroker
  await using client = cluster.connect()
  const { brokers } = await client.admin().describeCluster()
  const lost = brokers.find(({ clientPort }) => clientPort === broker.port)
  await broker.end('SIGKILL')
  rmSync(broker.dataDir, { recursive: true })
  await cluster.start(broker)
  await broker.ready()
  await cli(platform, 'decommission-broker', String(lost?.nodeNumber), '--yes')
  await cli(platform, ...SETTLE)
}

/** Each kind of client loses a topic. */
async function undo(platform: Platform): Promise<void> {
  const { excused, histories } = platform.services
  const beganMs = Date.now()
  const deleted = [inputOf(0), inputOf(1), outputOf(2)]
  for (const flow of deleted.keys()) excused.add(flow)
  await cli(platform, 'alter-topic', inputOf(3), '--config', 'retention_ms=2160', '--yes')
  for (const topic of deleted) await cli(platform, 'delete-topic', topic, '--yes')
  await pause(MISTAKE_MS)
  for (const topic of [...deleted, inputOf(3)]) await cli(platform, 'undo', topic)
  await using client = platform.cluster.connect()
  for (const [flow, topic] of [...deleted, inputOf(3)].entries()) {
    const places = await placesIn(client, topic)
    const side = topic === inputOf(flow) ? 'input' : 'output'
    const times = { keptFromMs: Date.now() - platform.retentionMs, beganMs }
    for (const what of histories[flow]?.violationsOfUndo(side, places, times) ?? [])
      platform.violation(`flow ${flow}: ${what}`)
  }
  await pause(RESUME_MS)
  excused.clear()
}

async function restore(platform: Platform): Promise<void> {
  const { services, storeUrl, retentionMs } = platform
  await using client = platform.cluster.connect()
  const beganMs = Date.now()
  const { backupId } = await client.admin().backup()
  const endedMs = Date.now()
  const times = { keptFromMs: endedMs - retentionMs, beganMs, endedMs }
  const cluster = await LocalCluster.form({
    brokers: 1,
    deployment: new Deployment(),
    program: brokerProgram(platform),
    // Retention would remove records while they are being compared.
    flags: ['--retention-check-ms=1d', '--backup-interval-ms=0'],
  })
  try {
    await using second = cluster.connect()
    await second.admin().restore({ from: storeUrl, backupId, replicationFactor: 1 })
    for (const [flow, history] of services.histories.entries()) {
      const violations = history.violationsOfRestore(await restoredFlow(second, flow), times)
      for (const what of violations) platform.violation(`flow ${flow}: ${what}`)
    }
  } finally {
    await cluster.close()
  }
  // Otherwise the store would grow for as long as scheduled backups share segments with this one.
  await cli(platform, 'delete-backup', backupId, '--yes')
}

async function placesIn(client: Client, topic: string): Promise<Map<string, Place>> {
  const records = await readAll(client, topic)
  const places = new Map(records.map((record) => [idIn(record.value), record]))
  assert.equal(places.size, records.length, `${topic} repeats no record`)
  return places
}

async function restoredFlow(client: Client, flow: number): Promise<Restored> {
  const { partitions } = await client.admin().describeGroup(nameOf('relay', flow))
  return {
    input: await placesIn(client, inputOf(flow)),
    output: await placesIn(client, outputOf(flow)),
    relayed: new Map(partitions.map(({ partition, committed }) => [partition, committed ?? 0])),
  }
}
