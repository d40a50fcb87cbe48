// NestJS applications and proxies on a broker in this process.

import type { INestMicroservice, Type } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { type ClientOptions, type ConsumerRecord, EastGuard } from '../../../src/index.ts'
import {
  EastGuardProxy,
  type EastGuardProxyOptions,
  EastGuardServer,
  type EastGuardServerOptions,
} from '../../../src/nestjs.ts'
import { startBroker, type TestBroker } from '../../../src/testing.ts'
import { moduleOf } from '../../support/nestjs.ts'
import { within } from '../../support/time.ts'

export class Scene {
  readonly client: EastGuard
  readonly options: ClientOptions
  /** The messages of the transport's warnings and errors. */
  readonly logged: string[] = []
  private readonly broker: TestBroker
  private readonly opened: { close(): Promise<unknown> }[] = []

  private constructor(broker: TestBroker) {
    const note = (message: string): void => void this.logged.push(message)
    const log = { debug() {}, info() {}, warn: note, error: note }
    this.broker = broker
    this.options = { seeds: [broker.address], log }
    this.client = new EastGuard(this.options)
  }

  /** Creates these topics, `dead` and `replies.test`, each with one partition. */
  static async with(...topics: string[]): Promise<Scene> {
    const scene = new Scene(await startBroker())
    const policy = { partitions: 1, deduplicationWindowMs: 600_000 }
    const admin = scene.client.admin()
    await Promise.all(
      [...topics, 'dead', 'replies.test'].map((topic) => admin.createTopic(topic, { policy })),
    )
    return scene
  }

  async create(
    controllers: Type[],
    options: Partial<EastGuardServerOptions> = {},
  ): Promise<INestMicroservice> {
    const strategy = new EastGuardServer({ client: this.options, group: 'test', ...options })
    const app = await NestFactory.createMicroservice(moduleOf({ controllers }), {
      strategy,
      logger: false,
    })
    this.opened.push(app)
    return app
  }

  async serve(...args: Parameters<Scene['create']>): Promise<INestMicroservice> {
    const app = await this.create(...args)
    await app.listen()
    return app
  }

  proxy(options: EastGuardProxyOptions = {}): EastGuardProxy {
    const defaults = { client: this.options, replyTopic: 'replies.test', closeTimeoutMs: 1000 }
    const proxy = new EastGuardProxy({ ...defaults, ...options })
    this.opened.push(proxy)
    return proxy
  }

  async recordsOf(topic: string): Promise<ConsumerRecord[]> {
    const records: ConsumerRecord[] = []
    for await (const record of this.client.consumer({ topic, stopAtEnd: true }))
      records.push(record)
    return records
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.opened.map((each) => each.close()))
    await this.client.close()
    await this.broker.stop()
  }
}

export function until<T>(holds: () => T | Promise<T>): ReturnType<typeof within<T>> {
  return within(20_000, String(holds), holds)
}
