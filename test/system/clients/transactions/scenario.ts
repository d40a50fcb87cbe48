// A worker copies a growing topic in transactions while it is killed, its coordinator is killed and
// ranges split. The worker is suspended before each fault, so that a transaction is known to be open.
// The expected output is computed from the input alone.

import assert from 'node:assert/strict'
import type { Admin, EastGuard } from '../../../../src/index.ts'
import { groupPartition, TRANSACTIONS_TOPIC } from '../../../../src/model/topic/system-topics.ts'
import type { TestCluster, TestClusterBroker } from '../../../../src/testing.ts'
import { pause } from '../../../support/time.ts'
import { CONSUMER_TIMING, stableGroup } from '../consumer-protocol/scenario.ts'
import { parseRow } from '../drivers.ts'
import { type Harness, type Program, type Row, readAll } from '../harness.ts'
import { kcat } from '../install.ts'
import { GROUP, INPUT, OUTPUT, type Worker } from './workers.ts'

const PARTITIONS = 4
const KEYS = 16
const RECORDS_PER_TICK = 2
const TICK_MS = 50
/** Long enough for the brokers to finish the requests of a suspended worker. */
const SETTLE_MS = 700

type Entry = Pick<Row, 'key' | 'value'>

/** The output of a suspended worker that is neither committed nor aborted. */
interface Pending {
  readonly transactionalId: string
  /** The rows that a successor of the worker must commit, and those that it must abort. */
  readonly kept: readonly Row[]
  readonly dropped: readonly Row[]
}

export async function transactions(harness: Harness, worker: Worker): Promise<void> {
  const { cluster, native } = await harness.startCluster({ config: CONSUMER_TIMING })
  await cluster.healthy()
  for (const topic of [INPUT, OUTPUT])
    await native.admin().createTopic(topic, { policy: { partitions: PARTITIONS } })
  const run = new Run(harness, cluster, native, worker)
  await run.untilProgress()
  if (worker.usesConsumerProtocol) assert.equal((await stableGroup(cluster, GROUP))?.converted, 1)
  await run.killWorker('dropped')
  await run.killCoordinator()
  await run.split()
  await run.killWorker('dropped')
  if (worker.checkpointed !== undefined) await run.killWorker('kept')
  await run.finish()
  await run.check()
}

class Run {
  private readonly harness: Harness
  private readonly cluster: TestCluster
  private readonly native: EastGuard
  private readonly admin: Admin
  private readonly worker: Worker
  /** The values are 0, 1, 2 and so on. */
  private readonly inputs: Entry[] = []
  private readonly sends: Promise<unknown>[] = []
  private readonly feeder: NodeJS.Timeout
  private readonly kills: Pending[] = []
  private program: Program

  constructor(harness: Harness, cluster: TestCluster, native: EastGuard, worker: Worker) {
    this.harness = harness
    this.cluster = cluster
    this.native = native
    this.admin = native.admin()
    this.worker = worker
    const producer = native.producer()
    this.feeder = setInterval(() => {
      for (let i = 0; i < RECORDS_PER_TICK; i++) {
        const entry = { key: `k${this.inputs.length % KEYS}`, value: `${this.inputs.length}` }
        this.inputs.push(entry)
        const sent = producer.send({ topic: INPUT, ...entry })
        // `finish` reports a failure.
        sent.catch(() => undefined)
        this.sends.push(sent)
      }
    }, TICK_MS)
    harness.cleanups.push(() => clearInterval(this.feeder))
    this.program = this.startWorker()
  }

  /** Waits until every key has committed output for an input that is yet to be written. */
  async untilProgress(): Promise<void> {
    const next = this.inputs.length
    await this.harness.until(`inputs from ${next} on have output`, async () => {
      const later = (await readAll(this.native, OUTPUT)).filter((row) => +inputOf(row) >= next)
      return new Set(later.map(({ key }) => key)).size === KEYS
    })
  }

  async killWorker(needed: 'kept' | 'dropped'): Promise<void> {
    const pending = await this.suspend((found) => found[needed].length > 0)
    report('killing the worker', pending)
    this.kills.push(pending)
    await this.harness.stop(this.program, 'SIGKILL')
    this.program = this.startWorker()
    await this.untilProgress()
  }

  async killCoordinator(): Promise<void> {
    const pending = await this.suspend()
    const coordinator = await this.coordinatorOf(pending.transactionalId)
    report(`killing the coordinator, ${coordinator.name},`, pending)
    await coordinator.kill()
    this.program.child.kill('SIGCONT')
    await this.untilProgress()
    assert.notEqual(await this.coordinatorOf(pending.transactionalId), coordinator)
    console.log('restarting it')
    await coordinator.restart()
    await this.cluster.healthy()
    await this.untilProgress()
  }

  async split(): Promise<void> {
    report('splitting ranges', await this.suspend())
    await Promise.all(
      [INPUT, ...this.outputs()].map(async (topic) => {
        await this.admin.splitRange(topic, (await this.rangeOf(topic, 0)).range)
        assert.ok((await this.rangeOf(topic, 0)).endPartition < PARTITIONS, `${topic} is split`)
      }),
    )
    this.program.child.kill('SIGCONT')
    await this.untilProgress()
  }

  /** Ends the input, and kills the worker when it has nothing left to do. */
  async finish(): Promise<void> {
    clearInterval(this.feeder)
    await Promise.all(this.sends)
    await this.harness.until('the group has committed the whole input', async () => {
      const { partitions } = await this.admin.describeGroup(GROUP)
      const committed = partitions.reduce((sum, each) => sum + (each.committed ?? 0), 0)
      return committed === this.inputs.length
    })
    await this.harness.until(
      'no transaction is open',
      async () => (await this.admin.listTransactions()).length === 0,
    )
    await this.harness.stop(this.program, 'SIGKILL')
  }

  async check(): Promise<void> {
    const expected = byKey(this.inputs)
    for (const [key, values] of expected) {
      const outputs = values.map((value, i) => `${value}:${this.worker.counts ? i + 1 : 'copied'}`)
      expected.set(key, outputs)
    }
    for (const topic of this.outputs()) {
      const committed = await this.read(topic, 'read_committed')
      assert.deepEqual(byKey(committed), expected, `${topic}, as a Kafka consumer reads it`)
      const native = await readAll(this.native, topic)
      assert.deepEqual(byKey(native), expected, `${topic}, as the SDK reads it`)
      const visible = new Set(committed.map(positionOf))
      assert.deepEqual(new Set(native.map(positionOf)), visible)
      const all = await this.read(topic, 'read_uncommitted')
      const aborted = new Set(all.map(positionOf).filter((position) => !visible.has(position)))
      console.log(`${topic} has ${visible.size} committed and ${aborted.size} aborted records`)
      if (topic !== OUTPUT) continue
      for (const { kept, dropped } of this.kills) {
        for (const row of kept) assert.ok(visible.has(positionOf(row)), `${row.value} is committed`)
        for (const row of dropped)
          assert.ok(aborted.has(positionOf(row)), `${row.value} is aborted`)
      }
    }
  }

  private startWorker(): Program {
    return this.harness.start(this.worker.name, this.worker.command(this.harness))
  }

  private outputs(): string[] {
    return this.worker.changelog === undefined ? [OUTPUT] : [OUTPUT, this.worker.changelog]
  }

  /** Suspends the worker at a moment when it has records in an open transaction. */
  private async suspend(suits: (pending: Pending) => boolean = () => true): Promise<Pending> {
    let pending: Pending | undefined
    await this.harness.until('the worker is suspended in a transaction', async () => {
      // Keeps the attempts out of step with the worker's commits.
      await pause(Math.random() * SETTLE_MS)
      this.program.child.kill('SIGSTOP')
      await pause(SETTLE_MS)
      pending = await this.pending()
      if (pending !== undefined && suits(pending)) return true
      this.program.child.kill('SIGCONT')
      return false
    })
    return pending ?? assert.fail()
  }

  private async pending(): Promise<Pending | undefined> {
    const all = await this.read(OUTPUT, 'read_uncommitted')
    const open = await this.admin.listTransactions()
    const [first] = open
    if (first === undefined || open.some(({ state }) => state !== 'Ongoing')) return undefined
    // For the SDK, a partition ends at its last stable offset.
    const ends = await this.admin.listOffsets(OUTPUT, 'latest')
    const rows = all.filter((row) =>
      ends.some(({ partition, offset }) => row.partition === partition && row.offset >= offset),
    )
    if (rows.length === 0) return undefined
    const checkpointed = this.worker.checkpointed?.(this.harness, this.program) ?? new Set()
    return {
      transactionalId: first.transactionalId,
      kept: rows.filter((row) => checkpointed.has(inputOf(row))),
      dropped: rows.filter((row) => !checkpointed.has(inputOf(row))),
    }
  }

  /** The leader of the id's partition of the transaction log. */
  private async coordinatorOf(transactionalId: string): Promise<TestClusterBroker> {
    const { segments } = await this.rangeOf(TRANSACTIONS_TOPIC, groupPartition(transactionalId))
    const { brokers } = await this.admin.describeCluster()
    const leader = brokers.find(({ nodeId }) => nodeId === segments.at(-1)?.replicas[0])
    return (
      this.cluster.brokers.find(({ port }) => port === leader?.clientPort) ??
      assert.fail(`${transactionalId} has no coordinator`)
    )
  }

  private async rangeOf(topic: string, partition: number) {
    const { ranges } = await this.admin.describeTopic(topic)
    return (
      ranges.find(
        ({ state, firstPartition, endPartition }) =>
          state === 'active' && firstPartition <= partition && partition < endPartition,
      ) ?? assert.fail(`${topic} has no partition ${partition}`)
    )
  }

  private async read(topic: string, level: 'read_committed' | 'read_uncommitted'): Promise<Row[]> {
    const flags = `-b ${this.harness.brokers} -C -e -E -t ${topic} -f %p\t%o\t%k\t%s\n -X isolation.level=${level} -X fetch.wait.max.ms=10`
    const output = await this.harness.output('kcat', kcat(...flags.split(' ')))
    return output === '' ? [] : output.split('\n').map(parseRow)
  }
}

function report(fault: string, { transactionalId, kept, dropped }: Pending): void {
  const checkpointed = kept.length === 0 ? '' : `, ${kept.length} of them checkpointed`
  const count = kept.length + dropped.length
  console.log(`${fault} while ${transactionalId} is open; ${count} pending records${checkpointed}`)
}

function inputOf({ value }: Row): string {
  return value.slice(0, value.indexOf(':'))
}

function positionOf({ partition, offset }: Row): string {
  return `${partition}:${offset}`
}

function byKey(entries: readonly Entry[]): Map<string, string[]> {
  const values = new Map<string, string[]>()
  for (const { key, value } of entries) values.set(key, [...(values.get(key) ?? []), value])
  return values
}
