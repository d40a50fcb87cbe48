// Writes the first topic of the chain, in transactions and beside them, and exports it meanwhile.

import { EastGuardError } from '../../../base/errors.ts'
import type { Prng } from '../../../base/prng.ts'
import type { Client, Producer, ProducerOptions } from '../../../client/api.ts'
import { OPERATION } from '../../../wire/native/operations.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { Context } from '../../context.ts'
import { expected, retry } from '../client.ts'
import type { Applications } from './application.ts'
import { CHAIN_PARTITIONS, CHAIN_TOPICS, HandlerFailure, readNumbers } from './chain-stages.ts'

/** A record's value is its index in the list of these. */
interface Sent {
  readonly partition: number
  outcome: 'unknown' | 'visible' | 'hidden'
  offset?: number
}

const [topic] = CHAIN_TOPICS
/** Longer than the interval of the commits past markers. */
const IDLE_MS_MAX = 2500
const OPEN_MS_MAX = 2500
const EXPORT_MS_MAX = 4000
/** Its time-out is shorter than most late answers, so some of its commits have an unknown outcome. */
const IMPATIENT = { transactionalId: 'chain-impatient', deliveryTimeoutMs: 1000 }
const IMPATIENT_EVERY_SEEDS = 5

export class ChainSource {
  isStopped = false
  private readonly context: Context
  private readonly rng: Prng
  private readonly applications: Applications
  private readonly sent: Sent[] = []

  constructor(context: Context, rng: Prng, applications: Applications) {
    this.context = context
    this.rng = rng
    this.applications = applications
  }

  /** Resolves after `isStopped`. */
  async run(): Promise<void> {
    const { client } = this.applications.start('chain-source')
    const exporting = this.applications.start('chain-export').client
    const running = [
      this.transact(client, { transactionalId: 'chain-source' }),
      this.send(client),
      this.export(exporting),
    ]
    if (this.context.world.seed % IMPATIENT_EVERY_SEEDS === 0) {
      const impatient = this.applications.start('chain-impatient', OPERATION.END_TRANSACTION)
      running.push(this.transact(impatient.client, IMPATIENT))
    }
    await Promise.all(running)
  }

  /** The numbers that a read must return if it starts now. */
  acknowledged(): number[] {
    return this.sent.flatMap(({ outcome }, number) => (outcome === 'visible' ? number : []))
  }

  /** Writes new numbers to each partition of a restored cluster's topic, and returns them. */
  async sendToCopy(producer: Producer): Promise<number[]> {
    const numbers: number[] = []
    for (let i = 0; i < 2 * CHAIN_PARTITIONS; i++) {
      const number = this.sent.push({ partition: i % CHAIN_PARTITIONS, outcome: 'unknown' }) - 1
      await this.write(producer, number)
      numbers.push(number)
    }
    return numbers
  }

  /** `read` has the numbers of each partition. */
  check(reader: string, read: readonly number[][], due: readonly number[]): void {
    const wrong = (what: string): void => this.context.violation(`${reader} of ${topic} ${what}`)
    const numbers = read.flat()
    const present = new Set(numbers)
    const missing = due.filter((number) => !present.has(number))
    const hidden = numbers.filter((number) => this.sent[number]?.outcome === 'hidden')
    if (missing.length > 0) wrong(`lacks the acknowledged records ${missing.join()}`)
    if (hidden.length > 0) wrong(`has the uncommitted records ${hidden.join()}`)
    if (present.size < numbers.length) wrong(`repeats records: ${numbers.join()}`)
  }

  private async transact(client: Client, options: ProducerOptions): Promise<void> {
    const { context, rng } = this
    const producer = client.producer(options)
    while (!this.isStopped) {
      const numbers = Array.from({ length: 1 + rng.below(3) }, () => this.newNumber())
      const isCommitted = await producer
        .transaction(async (tx) => {
          await Promise.all(numbers.map((number) => this.write(tx, number)))
          if (rng.below(4) === 0) await context.sleep(rng.below(OPEN_MS_MAX))
          if (rng.below(5) === 0) throw new HandlerFailure()
          return true
        })
        .catch((error: unknown) => this.isCommitted(error, client, producer, numbers))
      for (const number of numbers) this.sentAs(number).outcome = isCommitted ? 'visible' : 'hidden'
      await context.sleep(rng.below(2) === 0 ? 0 : rng.below(IDLE_MS_MAX))
    }
  }

  /** Follows the manual's advice for an unknown outcome. The final check would refute its result. */
  private async isCommitted(
    error: unknown,
    client: Client,
    producer: Producer,
    [number = 0]: readonly number[],
  ): Promise<boolean> {
    const { context } = this
    if (error instanceof HandlerFailure) return false
    if (!(error instanceof EastGuardError) || error.detail['maybeCommitted'] !== true) {
      expected(error, exempt('aborted-transaction', 'TRANSACTION_ABORTED'))
      return false
    }
    context.count('unknown outcomes')
    await retry(context, () => producer.init())
    const { partition, offset = 0 } = this.sentAs(number)
    const options = { partitions: [partition], from: { offset } }
    const read = await retry(context, () => readNumbers(client, topic, options))
    return read.flat().includes(number)
  }

  private async send(client: Client): Promise<void> {
    const producer = client.producer()
    while (!this.isStopped) {
      const number = this.newNumber()
      try {
        await this.write(producer, number)
        this.sentAs(number).outcome = 'visible'
      } catch (error) {
        if (expected(error).detail['maybeStored'] !== true) this.sentAs(number).outcome = 'hidden'
      }
      await this.context.sleep(this.rng.below(2 * IDLE_MS_MAX))
    }
  }

  private async export(client: Client): Promise<void> {
    while (!this.isStopped) {
      await this.context.sleep(this.rng.below(EXPORT_MS_MAX))
      const due = this.acknowledged()
      try {
        this.check('an export', await readNumbers(client, topic), due)
        this.context.count('exports')
      } catch (error) {
        expected(error)
      }
    }
  }

  private newNumber(): number {
    return this.sent.push({ partition: this.rng.below(CHAIN_PARTITIONS), outcome: 'unknown' }) - 1
  }

  private sentAs(number: number): Sent {
    return this.sent[number] as Sent
  }

  private async write(producer: Pick<Producer, 'send'>, number: number): Promise<void> {
    const sent = this.sentAs(number)
    const { partition } = sent
    sent.offset = (await producer.send({ topic, partition, value: `${number}` })).offset
  }
}
