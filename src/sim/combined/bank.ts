// Transactions in the combined scenario. Tellers move money between two topics while successors fence
// them, and readers check what is visible against the tellers' history.

import { fromUtf8 } from '../../base/bytes.ts'
import { type Prng, prng } from '../../base/prng.ts'
import type { Admin, Client } from '../../client/api.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic/system-topics.ts'
import { type Context, expected, retry, type Workload } from './context.ts'
import { Resizer } from './resizer.ts'
import {
  BANK_PARTITIONS,
  LATEST_TOPIC,
  LEDGERS,
  Teller,
  type TellerPlan,
  type Transfer,
} from './teller.ts'

const TELLERS: readonly TellerPlan[] = [
  { name: 'north', raisesEpoch: false },
  { name: 'south', raisesEpoch: true },
  { name: 'east', raisesEpoch: true },
]
const POLICY = { partitions: BANK_PARTITIONS, retentionMs: -1, segmentEntries: 40 }
const PROCESS_MS_MAX = 15_000
/** Written after the tellers have stopped. An open transaction would hide it. */
const END_KEY = 'end'

type Pair = readonly [key: string, value: string]

export class Bank implements Workload {
  private readonly context: Context
  private readonly clients: readonly Client[]
  private readonly admin: Admin
  private readonly rng: Prng
  private readonly transfers: Transfer[] = []
  private readonly tellers: Teller[] = []
  private readonly running: Promise<unknown>[] = []
  private opened: Promise<void> | undefined
  private scans = 0
  private isStopped = false

  constructor(context: Context, clients: readonly Client[]) {
    this.context = context
    this.clients = clients
    this.admin = (clients[0] as Client).admin()
    this.rng = prng(context.plan.seed ^ 0x7a11e7)
  }

  start(): void {
    this.opened = this.open()
  }

  private async open(): Promise<void> {
    const { context, admin } = this
    const compacted = { ...POLICY, cleanupPolicy: 'compact', minCleanableRatio: 0.1 } as const
    for (const name of [...LEDGERS, LATEST_TOPIC]) {
      const policy = name === LATEST_TOPIC ? compacted : POLICY
      await retry(context, () => admin.createTopic(name, { policy, ifNotExists: true }))
    }
    this.running.push(...TELLERS.map((plan) => this.employ(plan)), this.resize(), this.watch())
  }

  async stop(): Promise<void> {
    await this.opened
    this.isStopped = true
    for (const teller of this.tellers) teller.isStopped = true
    // A teller's loop may add its last process to the list.
    for (const running of this.running) await running
    const producer = (this.clients[0] as Client).producer()
    for (const topic of [...LEDGERS, LATEST_TOPIC]) {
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
      const teller = new Teller(context, plan, prng(rng.below(2 ** 30)), this.transfers)
      const predecessors = [...initialised]
      const ended = teller.run(() => {
        for (const predecessor of predecessors) predecessor.isReplaced = true
        initialised.push(teller)
      })
      this.tellers.push(teller)
      this.running.push(ended)
      await Promise.race([ended, context.sleep(rng.below(PROCESS_MS_MAX))])
      await context.sleep(rng.below(500))
    }
  }

  private async resize(): Promise<void> {
    const { context, rng } = this
    const resizer = new Resizer(context, this.admin)
    const topics = [...LEDGERS, LATEST_TOPIC, TRANSACTIONS_TOPIC]
    while (!this.isStopped) {
      const topic = topics[rng.below(topics.length)] as string
      resizer.take({ kind: rng.below(3) === 0 ? 'merge' : 'split', topic, share: rng.float() })
      await context.sleep(rng.below(6000))
    }
  }

  private async watch(): Promise<void> {
    for (let round = 0; !this.isStopped; round++) {
      await this.context.sleep(2000)
      await this.scan([...LEDGERS, LATEST_TOPIC][round % 3] as string)
    }
  }

  /** Undefined if the scan failed. No record may belong to an aborted transaction. */
  private async scan(topic: string): Promise<Pair[] | undefined> {
    const client = this.clients[this.scans++ % this.clients.length] as Client
    const read: Pair[] = []
    try {
      for await (const record of client.consumer({
        topic,
        stopAtEnd: true,
        unavailableTimeoutMs: 4000,
      })) {
        const [key = '', value = ''] = [record.key, record.value].map((bytes) =>
          bytes ? fromUtf8(bytes) : '',
        )
        read.push([key, value])
        if (key === END_KEY) continue
        const number = Number(topic === LATEST_TOPIC ? value : key)
        if (this.transfers[number]?.outcome === 'aborted')
          this.context.violation(`${topic} shows transfer ${number}, which was not committed`)
      }
    } catch (error) {
      expected(error)
      return undefined
    }
    return read
  }

  async pending(): Promise<string | undefined> {
    const scans: Pair[][] = []
    for (const topic of [...LEDGERS, LATEST_TOPIC]) {
      const read = await this.scan(topic)
      const ends = new Set(read?.flatMap(([key, value]) => (key === END_KEY ? value : [])))
      if (read === undefined || ends.size < BANK_PARTITIONS)
        return `the last stable offset of ${topic} has not reached its end`
      scans.push(read.filter(([key]) => key !== END_KEY))
    }
    const [debits = [], credits = [], latest = []] = scans
    return this.wrongTransfer(debits, credits) ?? (await this.wrongLatest(debits, new Map(latest)))
  }

  private wrongTransfer(debits: readonly Pair[], credits: readonly Pair[]): string | undefined {
    for (const { number, outcome } of this.transfers) {
      const [out = [], into = []] = [debits, credits].map((pairs) =>
        pairs.flatMap(([key, value]) => (key === `${number}` ? Number(value) : [])),
      )
      const isWhole = out.length === 1 && into.length === 1 && out[0] === -(into[0] as number)
      const isAbsent = out.length + into.length === 0
      if (!isWhole && !(isAbsent && outcome !== 'committed'))
        return `transfer ${number} (${outcome}) has the debits [${out.join()}] and the credits [${into.join()}]`
    }
    return undefined
  }

  /** The compacted topic and the committed offset must name each teller's last visible transfer. */
  private async wrongLatest(
    debits: readonly Pair[],
    latest: ReadonlyMap<string, string>,
  ): Promise<string | undefined> {
    const visible = new Set(debits.map(([key]) => Number(key)))
    for (const { name } of TELLERS) {
      const last = this.transfers.findLast(
        ({ number, teller }) => teller === name && visible.has(number),
      )
      if (last === undefined && !latest.has(name)) continue
      if (latest.get(name) !== `${last?.number}`)
        return `${LATEST_TOPIC} has ${latest.get(name)} for ${name}, not ${last?.number}`
      const { partitions } = await retry(this.context, () => this.admin.describeGroup(name))
      const offset = partitions.find(({ partition }) => partition === 0)?.committed
      if (offset !== last?.number)
        return `group ${name} is at offset ${offset}, not ${last?.number}`
    }
    return undefined
  }
}
