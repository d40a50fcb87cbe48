// Transactions in the combined scenario. Tellers move money between two topics while successors fence
// them, and readers check what is visible against the tellers' history.

import { type Prng, prng } from '../../../base/prng.ts'
import type { Admin, Client } from '../../../client/api.ts'
import { TRANSACTIONS_TOPIC } from '../../../model/topic/system-topics.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { Brokers } from '../brokers.ts'
import { expected, retry } from '../client.ts'
import type { Step } from '../plan.ts'
import { Resizer } from '../topics/resizer.ts'
import type { CombinedContext } from '../workload.ts'
import { type RestoreCheck, type Workload } from '../workload.ts'
import { CommittedConsumer, type Pair, pairOf } from './committed-consumer.ts'
import {
  BANK_PARTITIONS,
  BANK_TOPICS,
  LATEST_TOPIC,
  Teller,
  type TellerPlan,
  type Transfer,
} from './teller.ts'
import { TransactionRaces } from './transaction-races.ts'

const TELLERS: readonly TellerPlan[] = [
  { name: 'north', raisesEpoch: false },
  { name: 'south', raisesEpoch: true },
  { name: 'east', raisesEpoch: true },
]
const POLICY = { partitions: BANK_PARTITIONS, retentionMs: -1, segmentEntries: 40 }
const TIERED = { remoteStorage: 'enabled', localRetentionMs: 0 } as const
const POLL_MS_MAX = 400
const REREAD_MS = 5000
const PROCESS_MS_MAX = 15_000
/** Written after the tellers have stopped. An open transaction would hide it. */
const END_KEY = 'end'
const NATIVE = 'a native reader'

export class Bank implements Workload {
  private readonly context: CombinedContext
  private readonly clients: readonly Client[]
  private readonly admin: Admin
  private readonly rng: Prng
  private readonly transfers: Transfer[] = []
  private readonly tellers: Teller[] = []
  private readonly running: Promise<unknown>[] = []
  private readonly races: TransactionRaces
  /** Follows the end of each partition. */
  private readonly follower: CommittedConsumer
  /** Reads from the start, again and again. */
  private readonly rereader: CommittedConsumer
  private opened: Promise<void> | undefined
  private scans = 0
  private isStopped = false

  constructor(context: CombinedContext, brokers: Brokers, clients: readonly Client[]) {
    this.context = context
    this.clients = clients
    this.admin = (clients[0] as Client).admin()
    this.rng = prng(context.world.seed ^ 0x7a11e7)
    this.races = new TransactionRaces(context, brokers, this.newRng(), (plan) =>
      this.newTeller(plan),
    )
    this.follower = this.newConsumer('kafka-follower')
    this.rereader = this.newConsumer('kafka-rereader')
  }

  start(): void {
    this.opened = this.open()
  }

  take(step: Step): void {
    if (step.kind !== 'fence' && step.kind !== 'crash' && step.kind !== 'aborts') return
    this.running.push(Promise.resolve(this.opened).then(() => this.races.run(step)))
  }

  private newRng(): Prng {
    return prng(this.rng.below(2 ** 30))
  }

  private newTeller(plan: TellerPlan): Teller {
    const teller = new Teller(this.context, plan, this.newRng(), this.transfers)
    teller.isStopped = this.isStopped
    this.tellers.push(teller)
    return teller
  }

  private newConsumer(name: string): CommittedConsumer {
    return new CommittedConsumer(this.context, name, this.newRng(), (topic, pair) =>
      this.checkRecord(name, topic, pair),
    )
  }

  private async open(): Promise<void> {
    const { context, admin } = this
    const plain = { ...POLICY, ...(context.plan.objectStore && TIERED) }
    const compacted = { ...plain, cleanupPolicy: 'compact', minCleanableRatio: 0.1 } as const
    for (const name of BANK_TOPICS) {
      const policy = name === LATEST_TOPIC ? compacted : plain
      await retry(context, () => admin.createTopic(name, { policy, ifNotExists: true }))
    }
    const topics = [...BANK_TOPICS, TRANSACTIONS_TOPIC]
    this.running.push(
      ...TELLERS.map((plan) => this.employ(plan)),
      new Resizer(context, admin).repeat(topics, this.rng, 6000, () => this.isStopped),
      this.watch(),
    )
    this.running.push(this.follow(), this.reread())
  }

  async stop(): Promise<void> {
    await this.opened
    this.isStopped = true
    for (const teller of this.tellers) teller.isStopped = true
    // A teller's loop may add its last process to the list.
    for (const running of this.running) await running
    const producer = (this.clients[0] as Client).producer()
    for (const topic of BANK_TOPICS) {
      for (let partition = 0; partition < BANK_PARTITIONS; partition++)
        await retry(this.context, () =>
          producer.send({ topic, partition, key: END_KEY, value: `${partition}` }),
        )
    }
    await producer.close()
  }

  /** Starts a successor when a process has ended, and sometimes while it is still running. */
  private async employ(plan: TellerPlan): Promise<void> {
    const { context, rng } = this
    const initialised: Teller[] = []
    while (!this.isStopped) {
      const teller = this.newTeller(plan)
      const predecessors = [...initialised]
      const ended = teller.run(() => {
        for (const predecessor of predecessors) predecessor.isReplaced = true
        initialised.push(teller)
      })
      this.running.push(ended)
      await Promise.race([ended, context.sleep(rng.below(PROCESS_MS_MAX))])
      await context.sleep(rng.below(500))
    }
  }

  private async watch(): Promise<void> {
    for (let round = 0; !this.isStopped; round++) {
      await this.context.sleep(2000)
      await this.scan(BANK_TOPICS[round % 3] as string)
    }
  }

  private async follow(): Promise<void> {
    while (!this.isStopped) {
      await this.follower.poll()
      await this.context.sleep(this.rng.below(POLL_MS_MAX))
    }
  }

  private async reread(): Promise<void> {
    const { context, rereader } = this
    while (!this.isStopped) {
      await context.sleep(REREAD_MS)
      rereader.rewind()
      await rereader.catchUp(context.nowMs() + REREAD_MS)
    }
    rereader.rewind()
  }

  private checkRecord(reader: string, topic: string, [key, value]: Pair): void {
    if (key === END_KEY) return
    const number = Number(topic === LATEST_TOPIC ? value : key)
    if (this.transfers[number]?.outcome === 'aborted')
      this.context.violation(`${topic} shows ${reader} transfer ${number}, which was not committed`)
  }

  /** Undefined if the scan failed. */
  private async scan(
    topic: string,
    client: Client = this.clients[this.scans++ % this.clients.length] as Client,
  ): Promise<Pair[] | undefined> {
    const read: Pair[] = []
    try {
      for await (const record of client.consumer({
        topic,
        stopAtEnd: true,
        unavailableTimeoutMs: 4000,
      })) {
        const pair = pairOf(record)
        read.push(pair)
        this.checkRecord(NATIVE, topic, pair)
      }
    } catch (error) {
      expected(error)
      return undefined
    }
    return read
  }

  /** Transfers that had not committed yet may be in the backup or not, but only as a whole. */
  onBackup(): RestoreCheck {
    const due = new Set(this.transfers.filter(({ outcome }) => outcome === 'committed'))
    return async (connect) => {
      const client = connect()
      if (!(await this.hasTopics(client)))
        return due.size > 0 ? 'a topic of the bank is missing' : undefined
      const scans: Pair[][] = []
      for (const topic of BANK_TOPICS) scans.push((await this.scan(topic, client)) ?? [])
      const [debits = [], credits = [], latest = []] = scans
      const transfers = this.transfers.map(
        (transfer): Transfer =>
          transfer.outcome === 'committed' && !due.has(transfer)
            ? { ...transfer, outcome: 'unknown' }
            : transfer,
      )
      this.context.count('restored transfers', debits.length)
      return (
        this.wrongTransfer(debits, credits, new Set(debits.map(([key]) => key)), transfers) ??
        this.wrongLatest(debits, new Map(latest)) ??
        (await this.wrongOffset(debits, client.admin()))
      )
    }
  }

  private async hasTopics(client: Client): Promise<boolean> {
    const names = await client.admin().listTopics()
    return BANK_TOPICS.every((name) => names.includes(name))
  }

  async pending(): Promise<string | undefined> {
    const scans: Pair[][] = []
    for (const topic of BANK_TOPICS) scans.push((await this.scan(topic)) ?? [])
    const [debits = []] = scans
    let wrong = this.wrongView(NATIVE, scans, debits)
    for (const consumer of [this.follower, this.rereader]) {
      if (wrong !== undefined) return wrong
      await consumer.catchUp(this.context.nowMs() + REREAD_MS)
      const view = BANK_TOPICS.map((topic) => consumer.recordsOf(topic))
      wrong = this.wrongView(consumer.name, view, debits)
    }
    return wrong ?? (await this.wrongOffset(debits))
  }

  /** `view` has a reader's records of each topic. All readers must agree with `nativeDebits`. */
  private wrongView(
    reader: string,
    view: readonly (readonly Pair[])[],
    nativeDebits: readonly Pair[],
  ): string | undefined {
    for (const [i, read] of view.entries()) {
      const ends = new Set(read.flatMap(([key, value]) => (key === END_KEY ? value : [])))
      if (ends.size < BANK_PARTITIONS)
        return `for ${reader}, the last stable offset of ${BANK_TOPICS[i]} has not reached its end`
    }
    const [debits = [], credits = [], latest = []] = view
    const visible = new Set(nativeDebits.map(([key]) => key))
    const wrong =
      this.wrongTransfer(debits, credits, visible) ?? this.wrongLatest(debits, new Map(latest))
    return wrong && `for ${reader}, ${wrong}`
  }

  private wrongTransfer(
    debits: readonly Pair[],
    credits: readonly Pair[],
    visible: ReadonlySet<string>,
    transfers: readonly Transfer[] = this.transfers,
  ): string | undefined {
    for (const { number, outcome } of transfers) {
      const name = `${number}`
      const [out = [], into = []] = [debits, credits].map((pairs) =>
        pairs.flatMap(([key, value]) => (key === name ? Number(value) : [])),
      )
      const isComplete = out.length === 1 && into.length === 1 && out[0] === -(into[0] as number)
      const isAbsent = out.length + into.length === 0
      const isCommitted =
        outcome === 'unknown' && exempt('unknown-outcome')
          ? visible.has(name)
          : outcome === 'committed'
      if (!(isCommitted ? isComplete : isAbsent))
        return `transfer ${number} (${outcome}) has the debits [${out.join()}] and the credits [${into.join()}]`
    }
    return undefined
  }

  /** The number of each teller's last visible transfer. */
  private lastTransfers(debits: readonly Pair[]): Map<string, number | undefined> {
    const visible = new Set(debits.map(([key]) => Number(key)))
    const last = new Map<string, number | undefined>()
    for (const { number, teller } of this.transfers)
      last.set(teller, visible.has(number) ? number : last.get(teller))
    return last
  }

  private wrongLatest(
    debits: readonly Pair[],
    latest: ReadonlyMap<string, string>,
  ): string | undefined {
    for (const [name, last] of this.lastTransfers(debits)) {
      if (latest.get(name) !== last?.toString())
        return `${LATEST_TOPIC} has ${latest.get(name)} for ${name}, not ${last}`
    }
    return undefined
  }

  private async wrongOffset(
    debits: readonly Pair[],
    admin: Admin = this.admin,
  ): Promise<string | undefined> {
    for (const [name, last] of this.lastTransfers(debits)) {
      if (last === undefined) continue
      const { partitions } = await retry(this.context, () => admin.describeGroup(name))
      const commit = partitions.find(({ partition }) => partition === 0)

      const offset =
        admin !== this.admin && exempt('restore-lowers-offset')
          ? Number(commit?.metadata)
          : commit?.committed
      if (offset !== last) return `group ${name} is at offset ${offset}, not ${last}`
    }
    return undefined
  }
}
