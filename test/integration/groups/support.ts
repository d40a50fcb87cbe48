// A broker and group consumers in virtual time.

import assert from 'node:assert/strict'
import { sleep } from '../../../src/base/timing.ts'
import type { Client, ConsumerRecord } from '../../../src/client/api.ts'
import { EastGuardClient } from '../../../src/client/client.ts'
import type { GroupConsumer, GroupConsumerOptions } from '../../../src/client/group/api.ts'
import type { Disk } from '../../../src/ports/disk.ts'
import { startServer } from '../../../src/server/server.ts'
import type { ServerSettings } from '../../../src/server/types.ts'
import { type MachineClock, trueClock } from '../../../src/sim/ports/machine-clock.ts'
import type { SimProcess } from '../../../src/sim/process.ts'
import { brokerSettings, SIZES } from '../../../src/sim/settings.ts'
import { simWorld, type World } from '../../../src/sim/world.ts'
import { driven } from '../../support/virtual-time.ts'

export interface App {
  readonly process: SimProcess
  readonly consumer: GroupConsumer
  /** `topic:partition:offset` of each delivered record. */
  readonly seen: string[]
  readonly revoked: string[]
  readonly warnings: string[]
  /** Resolves when the loop ends, with its error if it failed. */
  readonly ended: Promise<unknown>
}

export class GroupRig {
  readonly world: World = simWorld(1)
  readonly client: Client = this.connect(this.world.process('client'))
  readonly brokerClock: MachineClock = trueClock()
  private readonly disk = this.world.disk()
  private apps = 0
  broker: SimProcess | undefined

  /** Kills the broker if it is running. */
  async startBroker(
    wrapDisk: (disk: Disk) => Disk = (disk) => disk,
    overrides: Partial<ServerSettings> = {},
  ): Promise<void> {
    this.broker?.kill()
    this.broker = this.world.process('broker', this.disk, undefined, this.brokerClock)
    await startServer({
      ports: { ...this.broker.ports, disk: wrapDisk(this.broker.disk) },
      settings: { ...brokerSettings('broker', SIZES), ...overrides },
      version: '0.0.0',
      hooks: { onFatal: (error) => assert.fail(error) },
    })
  }

  connect({ ports }: SimProcess): Client {
    return new EastGuardClient({ seeds: ['broker'] }, ports)
  }

  async create(topic: string, partitions: number, records: number = 0): Promise<void> {
    await this.client.admin().createTopic(topic, { policy: { partitions } })
    await this.write(topic, partitions, records)
  }

  /** Writes `records` records to each partition. */
  async write(topic: string, partitions: number, records: number): Promise<void> {
    await using producer = this.client.producer()
    await producer.sendBatch(
      Array.from({ length: partitions * records }, (_, i) => ({
        topic,
        partition: i % partitions,
        value: `v${i}`,
      })),
    )
  }

  /** Writes a batch of two records that no consumer can decompress to partition 0. */
  async writeUndecodable(topic: string): Promise<void> {
    const { ports } = this.world.process('faulty')
    const compute = { ...ports.compute, compress: async () => new Uint8Array(40) }
    const record = { topic, partition: 0, value: 'v'.repeat(2000) }
    await new EastGuardClient({ seeds: ['broker'] }, { ...ports, compute })
      .producer({ codec: 'gzip' })
      .sendBatch([record, record])
  }

  /** Runs a consumer loop in a process of its own, by default in group 'g' on topic 't'. */
  start(
    options: Partial<GroupConsumerOptions> = {},
    handle?: (record: ConsumerRecord, consumer: GroupConsumer) => unknown,
  ): App {
    const [seen, revoked, warnings]: [string[], string[], string[]] = [[], [], []]
    const process = this.world.process(`app${++this.apps}`, undefined, ({ level, message }) => {
      if (level === 'warn') warnings.push(message)
    })
    const consumer = this.connect(process).consumer({
      group: 'g',
      ...((options.pattern ?? options.topics) === undefined && { topic: 't' }),
      onRevoked: (partitions, reason) => void revoked.push(`${reason} ${partitions.length}`),
      ...options,
    })
    const loop = async (): Promise<void> => {
      for await (const record of consumer) {
        seen.push(`${record.topic}:${record.partition}:${record.offset}`)
        await handle?.(record, consumer)
      }
    }
    return {
      process,
      consumer,
      seen,
      revoked,
      warnings,
      ended: loop().catch((error: unknown) => error),
    }
  }

  /** The records after the group's committed offsets. */
  async uncommitted(): Promise<string[]> {
    const app = this.start({ stopAtEnd: true, autoCommit: false })
    assert.equal(await app.ended, undefined)
    return app.seen.sort()
  }

  pause(ms: number): Promise<void> {
    return sleep(this.world.clock, ms)
  }

  async until(condition: () => boolean, withinMs: number = 500): Promise<void> {
    for (let ms = 0; !condition(); ms += 10) {
      assert.ok(ms < withinMs, `not within ${withinMs} ms: ${String(condition)}`)
      await this.pause(10)
    }
  }
}

export function withGroups(
  body: (rig: GroupRig) => Promise<void>,
  deadlineMs: number = 300_000,
): Promise<void> {
  const rig = new GroupRig()
  const { world } = rig
  world.clock.after(deadlineMs, () => assert.fail('the test passed its virtual deadline'))
  return driven(world.clock, async () => {
    await rig.startBroker()
    await body(rig)
  })
}
