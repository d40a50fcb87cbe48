// The client process of one run: starts a cluster, runs the workloads and reports to its parent.

import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { pause } from '../../test/support/time.ts'
import { probeSyncLatency } from '../probes/sync-latency.ts'
import { closedLoop, fixedRate, metered } from './load.ts'
import { Servers } from './servers.ts'
import { startEastGuard } from './systems/eastguard.ts'
import { startKafka } from './systems/kafka.ts'
import { startNats } from './systems/nats.ts'
import { startValkey } from './systems/valkey.ts'
import type { Figures, Report, Run, Workload } from './types.ts'

const STARTS = {
  eastguard: startEastGuard,
  kafka: startKafka,
  nats: startNats,
  valkey: startValkey,
}

const run = JSON.parse(process.argv[2] as string) as Run
const { seconds } = run
const [name, variant] = run.system.split(':')
const servers = new Servers(run.dir)

function report(message: Report): Promise<unknown> {
  return new Promise((resolve) => process.send?.(message, resolve))
}

/** Keeps a workload from paying for the dirty pages of the previous one. */
function syncDisk(): void {
  execFileSync('sync', ['-f', servers.dir])
}

syncDisk()
const beganMs = performance.now()
const elapsed = (): number => (performance.now() - beganMs) / 1000
const system = await STARTS[name as keyof typeof STARTS](servers, run.nodes, variant)
await servers.retry(() => system.create('first', 1))
await servers.retry(() => system.send('first', undefined, randomBytes(100)))
const first = { 's to first ack': elapsed(), 'MiB resident': servers.residentMiB }
await system.settle?.()
await report({ workload: 'start', figures: { ...first, 's to settle': elapsed() } })

const warmup = run.warmup * (system.warmup ?? 1)
let bulkRecords = 0

const workloads: Record<Workload, () => Promise<Figures>> = {
  async tiny() {
    const value = randomBytes(100)
    const send = (): Promise<unknown> => system.send('tiny', undefined, value)
    await system.create('tiny', 1)
    await closedLoop(256, 4 * warmup, send)
    return metered(servers, () => closedLoop(256, seconds, send))
  },

  async bulk() {
    const value = randomBytes(1024)
    const send = (): Promise<unknown> => {
      bulkRecords++
      return system.send('bulk', undefined, value)
    }
    await system.create('bulk', 1)
    // The record limits bound the disk space.
    await closedLoop(4096, 2 * warmup, send, 200_000)
    return metered(servers, () => closedLoop(4096, seconds, send, 600_000))
  },

  async consume() {
    if (bulkRecords === 0) await workloads.bulk()
    await system.consume('bulk', Math.ceil(bulkRecords / 5))
    return metered(servers, async () => {
      await system.consume('bulk', bulkRecords)
      return { sent: bulkRecords }
    })
  },

  async platform() {
    const value = randomBytes(800)
    const topics = Array.from({ length: 40 }, (_, i) => `platform-${i}`)
    const send = (n: number): Promise<unknown> =>
      system.send(topics[n % 40] as string, `key-${(n * 7919) % 10_007}`, value)
    await Promise.all(topics.map((topic, i) => system.create(topic, i < 20 ? 11 : 10)))
    await closedLoop(400, 10, (n) => servers.retry(() => send(n)), 4000)
    await fixedRate(3500, 8 * warmup, send)
    const stopProbe = await probeSyncLatency(servers.dir)
    const figures = await metered(servers, () => fixedRate(3500, seconds, send))
    const disk = await stopProbe()
    return {
      ...figures,
      'ms disk probe p99': disk.getValueAtPercentile(99) / 1000,
      'MiB resident': servers.residentMiB,
    }
  },

  async idle() {
    await pause(1000)
    const before = servers.cpuSeconds
    await pause(5000)
    return { '% of a core': ((servers.cpuSeconds - before) / 5) * 100 }
  },
}

for (const workload of run.workloads) {
  syncDisk()
  await report({ workload, figures: { ...(await workloads[workload]()), ...system.counts?.() } })
}
process.exit(0)
