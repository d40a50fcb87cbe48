// Transactional SDK producers that stay idle until their ids could have expired, and then write.

import { EastGuardError } from '../../base/errors.ts'
import type { Producer } from '../../client/api.ts'
import { ID_EXPIRY_MS_MIN } from '../../model/transaction/types.ts'
import type { SimProcess } from '../process.ts'
import { connect } from '../replication/client.ts'
import { type Context, retry, type Workload } from './context.ts'

const TOPIC = 'idle'
const IDLE_MS = ID_EXPIRY_MS_MIN + 15_000

export class IdleProducers implements Workload {
  private readonly context: Context
  private isDone = false

  constructor(context: Context) {
    this.context = context
  }

  start(): void {
    const runs = [this.live(), this.fenced('awake'), this.fenced('suspended')]
    void Promise.all(runs).then(() => {
      this.isDone = true
    })
  }

  pending(): Promise<string | undefined> {
    return Promise.resolve(this.isDone ? undefined : 'the idle producers have not written yet')
  }

  private async live(): Promise<void> {
    const { producer } = await this.open('live')
    await this.context.sleep(IDLE_MS)
    if (await this.isFenced(producer))
      this.context.violation('an idle producer without a successor is fenced')
  }

  /** The successor closes at once, so nothing renews the id. */
  private async fenced(id: 'awake' | 'suspended'): Promise<void> {
    const { producer, life } = await this.open(id)
    if (id === 'suspended') life.pause()
    await (await this.open(id)).producer.close()
    await this.context.sleep(IDLE_MS)
    if (id === 'suspended') life.resume()
    if (await this.isFenced(producer)) this.context.count('producers that stay fenced')
    else this.context.violation(`a fenced producer that was ${id} has committed`)
  }

  private async open(id: string): Promise<{ producer: Producer; life: SimProcess }> {
    const { context } = this
    const life = context.world.process(`idle-${id}`)
    const client = connect(id, { ports: life.ports, brokers: context.plan.brokers.length })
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
