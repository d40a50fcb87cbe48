// An instance of the NestJS service `shop` or `billing`. A shop emits orders and asks for quotes, and
// billing handles both. Each appends what it sees to the history file.

import { appendFileSync } from 'node:fs'
import { NestFactory } from '@nestjs/core'
import { ClientsModule, EventPattern, MessagePattern } from '@nestjs/microservices'
import { lastValueFrom } from 'rxjs'
import { RetryAfter } from '../../../src/index.ts'
import { EastGuardProxy, EastGuardRecord, EastGuardServer } from '../../../src/nestjs.ts'
import { inheritedLogin } from '../../support/logins.ts'
import { controller, moduleOf } from '../../support/nestjs.ts'
import { pause } from '../../support/time.ts'

export interface Entry {
  readonly kind: 'ready' | 'emitted' | 'stored' | 'handled' | 'asked' | 'answered' | 'failed'
  readonly instance: string
  readonly id: string
  readonly atMs: number
  readonly detail?: string
}

const EVERY_MS = 20

const [instance = '', seeds = '', history = ''] = process.argv.slice(2)
const client = { ...inheritedLogin().sdk, seeds: seeds.split(',') }

function note(kind: Entry['kind'], id: string, detail?: string): void {
  appendFileSync(history, `${JSON.stringify({ kind, instance, id, atMs: Date.now(), detail })}\n`)
}

async function billing(): Promise<void> {
  const delayed = new Set<string>()
  const controllers = [
    controller(EventPattern('orders.placed'), async (id: string, context) => {
      if (id === 'poison') throw new Error('a poison event')
      if (id.endsWith('00') && !delayed.has(id)) {
        delayed.add(id)
        throw new RetryAfter(50)
      }
      await pause(5)
      note('handled', id, String(context.getRecord().key))
    }),
    controller(MessagePattern('billing.quote'), (id: string) => pause(5).then(() => `for ${id}`)),
  ]
  const strategy = new EastGuardServer({ client, group: 'billing', events: { concurrency: 16 } })
  const app = await NestFactory.createMicroservice(moduleOf({ controllers }), { strategy })
  await app.enableShutdownHooks().listen()
}

/** On SIGTERM it only stops new calls. The proxy's close has to finish the others. */
async function shop(): Promise<void> {
  const options = { client, replyTopic: 'replies.shop' }
  const imports = [ClientsModule.register([{ name: 'BUS', customClass: EastGuardProxy, options }])]
  const load = { provide: 'LOAD', useValue: { onModuleDestroy: () => clearInterval(timer) } }
  const app = await NestFactory.createApplicationContext(moduleOf({ imports, providers: [load] }))
  const bus = app.enableShutdownHooks().get<EastGuardProxy>('BUS')
  let count = 0
  const timer = setInterval(() => {
    const id = `${instance}/${++count}`
    const onError = (error: unknown): void => note('failed', id, String(error))
    note('emitted', id)
    const order = new EastGuardRecord(id, { key: `${instance}/${count % 10}` })
    lastValueFrom(bus.emit('orders.placed', order)).then(() => note('stored', id), onError)
    note('asked', id)
    bus
      .send<string>('billing.quote', id)
      .subscribe({ next: (reply) => note('answered', id, reply), error: onError })
  }, EVERY_MS)
}

await (instance.startsWith('shop') ? shop() : billing())
note('ready', '')
