// Transactional SDK producers that stay idle until their ids could have expired, and then write.

import { EastGuardError } from '../../../base/errors.ts'
import type { Producer } from '../../../client/api.ts'
import { ID_EXPIRY_MS_MIN } from '../../../model/transaction/types.ts'
import type { Context } from '../../context.ts'
import type { SimProcess } from '../../process.ts'
import { connectClient, retry } from '../client.ts'
import { FAULTS_END_MS } from '../plan.ts'
import { type Workload } from '../workload.ts'

const TOPIC = 'idle'
/** A coordinator that has just taken over lets no id expire for a minute. */
const WAKE_MS = FAULTS_END_MS + ID_EXPIRY_MS_MIN + 10_000

export class IdleProducers implements Workload {
  private readonly context: Context
  private done: Promise<unknown> | undefined

  constructor(context: Context) {
    this.context = context
  }

  start(): void {
    const idle = this.context.sleep(WAKE_MS)
    const runs = [this.live(idle), this.fenced('awake', idle), this.fenced('suspended', idle)]
    this.done = Promise.all(runs)
  }

  async pending(): Promise<undefined> {
    await this.done
  }

  private async live(idle: Promise<void>): Promise<void> {
    const { producer } = await this.open('live')
    await idle
    if (await this.isFenced(producer))
      this.context.violation('an idle producer without a successor is fenced')
  }

  /** The successor closes at once, so nothing renews the id. */
  private async fenced(id: 'awake' | 'suspended', idle: Promise<void>): Promise<void> {
    const { producer, life } = await this.open(id)
    if (id === 'suspended') life.pause()
    await (await this.open(id)).producer.close()
    await idle
    if (id === 'suspended') life.resume()
    if (await this.isFenced(producer)) this.context.count('producers that stay fenced')
    else this.context.violation(`a fenced producer that was ${id} has committed`)
  }

  private async open(id: string): Promise<{ producer: Producer; life: SimProcess }> {
    const { context } = this
    const life = context.world.process(`idle-${id}`)
    const client = connectClient(context, id, life.ports)
    const producer = client.producer({ transactionalId: id })
    await retry(context, () => client.admin().createTopic(TOPIC, { ifNotExists: true }))
    await retry(context, () => producer.init())
    return { producer, life }
  }

  private async isFenced(producer: Producer): Promise<boolean> {
    try {
      await producer.transaction((tx) => tx.send({ topic: TOPIC, value: 'v' }))
      return false
    } catch (error) {
      if (error instanceof EastGuardError && error.code === 'PRODUCER_FENCED') return true
      throw error
    }
  }
}
