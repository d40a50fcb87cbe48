// Compaction scenario: keys are overwritten and deleted while brokers fail and ranges change.
// Every scan must agree with a plain map, and in the end only the live keys may remain.

import { EastGuardError } from '../../../base/errors.ts'
import { prng } from '../../../base/prng.ts'
import type { Client } from '../../../client/api.ts'
import type { TopicPolicy } from '../../../model/topic/policy.ts'
import type { Machine } from '../../machine.ts'
import type { Loop } from '../../simulation.ts'
import { connect } from '../../workloads/client-settings.ts'
import { ignoreTransient } from '../groups/observer.ts'
import { BROKERS, CompactionCluster, TOPIC } from './cluster.ts'
import { Model, type Scan } from './model.ts'

const KINDS = ['crash', 'outage', 'crash-at-seal', 'isolate', 'split', 'merge', 'compact'] as const
const FAULTS_END_MS = 30_000
const RETENTION_MS = 20_000
const DELETE_RETENTION_MS = 5000
const PARTITIONS = 4
const KEYS = 120

interface Step {
  readonly atMs: number
  readonly kind: (typeof KINDS)[number]
  readonly target: number
}

export interface CompactionPlan {
  readonly seed: number
  readonly memoryBytes: number
  readonly policy: Partial<TopicPolicy>
  readonly steps: readonly Step[]
}

interface Outcome {
  readonly violations: readonly string[]
  readonly story: readonly string[]
  readonly counts: Readonly<Record<string, number>>
}

export function compactionPlan(seed: number): CompactionPlan {
  const rng = prng(seed)
  return {
    seed,
    memoryBytes: seed % 2 === 0 ? 400 : 65_536,
    policy: {
      partitions: PARTITIONS,
      segmentEntries: 8 + rng.below(24),
      deleteRetentionMs: DELETE_RETENTION_MS,
      minCleanableRatio: 0.2,
      minCompactionLagMs: 1500 * rng.below(2),
      retentionMs: RETENTION_MS,
      cleanupPolicy: seed % 3 === 0 ? 'compact,delete' : 'compact',
    },
    steps: Array.from({ length: 12 }, (_, i) => ({
      atMs: 2000 * (i + rng.float()),
      kind: KINDS[rng.below(KINDS.length)] as Step['kind'],
      target: rng.below(BROKERS),
    })),
  }
}

export async function runCompaction(plan: CompactionPlan, loop: Loop): Promise<Outcome> {
  const run = new CompactionRun(plan, loop)
  const outcome = await run.run(plan.policy, () => run.workload())
  const { nextRange = 0, compaction } = run.topic ?? {}
  const counts = {
    writes: run.model.writes.length,
    scans: run.scans.length,
    ranges: nextRange,
    'outputs begun': (compaction?.nextGeneration ?? 1) - 1,
    generations: run.generations.size,
  }
  return { ...outcome, counts }
}

class CompactionRun extends CompactionCluster {
  readonly model = new Model()
  readonly scans: Scan[] = []
  private readonly plan: CompactionPlan
  private faulty = true

  constructor(plan: CompactionPlan, loop: Loop) {
    super(plan.seed, loop, plan.memoryBytes)
    this.plan = plan
  }

  private get expires(): boolean {
    return this.plan.policy.cleanupPolicy !== 'compact'
  }

  async workload(): Promise<void> {
    const { clock } = this.world
    for (const step of this.plan.steps) clock.after(step.atMs, () => void this.take(step))
    clock.after(FAULTS_END_MS, () => {
      this.faulty = false
    })
    await Promise.all([this.write(), ...this.machines.map((_, near) => this.read(near))])
    // The last tombstones may have to wait for the deadline of earlier ones.
    for (const waitMs of [0, DELETE_RETENTION_MS, DELETE_RETENTION_MS]) {
      await this.pause(waitMs + 100)
      while (
        (await this.client.admin().compactTopic(TOPIC).catch(ignoreTransient))?.phase !== 'done'
      )
        await this.pause(500)
    }
    const { records } = await this.recordScan(this.client)
    const live = new Set(records.filter(({ value }) => value !== null).map(({ key }) => key))
    const lasts = new Map(records.map((record) => [record.partition, record]))
    const lastTombstones = [...lasts.values()].filter(({ value }) => value === null)
    if (live.size + lastTombstones.length < records.length)
      this.violation(`${records.length} records remain for ${live.size} keys`)
    if (this.topic?.ranges.length !== this.topic?.active.length)
      this.violation('a sealed range remains')
    for (const scan of this.scans) {
      const fault = this.model.fault(
        scan,
        this.expires ? RETENTION_MS : Infinity,
        DELETE_RETENTION_MS,
      )
      if (fault !== undefined) return this.violation(`the scan at ${scan.startMs}: ${fault}`)
    }
  }

  private async write(): Promise<void> {
    const { clock } = this.world
    const rng = prng(this.plan.seed)
    const producer = this.client.producer({ codec: rng.below(2) === 0 ? 'gzip' : 'none' })
    for (let round = 0; this.faulty; round++) {
      const sentMs = clock.monotonic()
      const sends = Array.from({ length: 8 }, async (_, i) => {
        const record = {
          key: `k${rng.below(KEYS)}`,
          value: rng.below(4) === 0 ? null : `${round}.${i}`,
          timestamp: rng.u32(),
        }
        const place = await producer.send({ topic: TOPIC, ...record })
        return { ...place, ...record, sentMs, ackedMs: clock.monotonic() }
      })
      this.model.writes.push(...(await Promise.all(sends)))
      await this.pause(250)
    }
  }

  private async read(near: number): Promise<void> {
    const host = `reader-${near}`
    const client = connect(host, { ports: this.world.process(host).ports, brokers: BROKERS }, near)
    while (this.faulty) {
      await this.pause(1500 + 300 * near)
      await this.recordScan(client).catch(ignoreTransient)
    }
    await client.close()
  }

  private async recordScan(client: Client): Promise<Scan> {
    const { clock } = this.world
    const startMs = clock.monotonic()
    const onOffsetOutOfRange = this.expires ? 'earliest' : 'error'
    const records = await this.scan({ onOffsetOutOfRange }, client)
    const scan = { records, startMs, endMs: clock.monotonic() }
    this.scans.push(scan)
    return scan
  }

  private async take({ kind, target }: Step): Promise<void> {
    this.trace(`${kind} ${target}`)
    const machine = this.machines[target] as Machine
    const crash = (downMs: number): void =>
      machine.kill({ keepUnsynced: 'some' }, downMs, 'crashes')
    const admin = this.client.admin()
    const active = this.topic?.active.map(({ range }) => range) ?? []
    const [left = 0, right = 0] = active.slice(target % Math.max(1, active.length - 1))
    if (kind === 'crash') crash(100)
    else if (kind === 'outage') crash(6000)
    else if (kind === 'split') await admin.splitRange(TOPIC, left).catch(ignoreRefusal)
    else if (kind === 'merge') await admin.mergeRanges(TOPIC, left, right).catch(ignoreRefusal)
    else if (kind === 'compact') await admin.compactTopic(TOPIC).catch(ignoreTransient)
    else if (kind === 'isolate') {
      this.isolate(machine)
      await this.pause(5000)
      this.world.network.calm()
    } else {
      machine.disk.before = ({ path }) => {
        if (!/\/00001\d+\.log$/.test(path) || !this.faulty) return
        machine.disk.before = undefined
        this.world.clock.after(4 * target, () => crash(1))
      }
    }
  }
}

function ignoreRefusal(error: unknown): void {
  if (!(error instanceof EastGuardError) || error.code === 'INTERNAL') throw error
}
