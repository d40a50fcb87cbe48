// Whole brokers and a client in virtual time, for tests of retention, compaction and expiry.

import assert from 'node:assert/strict'
import { type Mock, mock, test } from 'node:test'
import { CAPABILITIES } from '../../../../src/broker/capabilities.ts'
import { ShardedLog } from '../../../../src/broker/metadata/sharded-log.ts'
import type { Admin, Client, ConsumerRecord } from '../../../../src/client/api.ts'
import type { CommandKind } from '../../../../src/core/metadata/commands.ts'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import type { SegmentView } from '../../../../src/model/topic/metadata.ts'
import type { TopicPolicy } from '../../../../src/model/topic/policy.ts'
import type { ServerSettings } from '../../../../src/server/types.ts'
import { Machine } from '../../../../src/sim/machine.ts'
import { brokerHost, brokerSettings, membershipOf, SIZES } from '../../../../src/sim/settings.ts'
import { type Loop, Simulation } from '../../../../src/sim/simulation.ts'
import { connect } from '../../../../src/sim/workloads/client-settings.ts'
import type { World } from '../../../../src/sim/world.ts'
import { watched } from '../../../sim/run.ts'

export const TOPIC = 't'
export const YEAR_MS: number = 365 * 86_400_000

export interface Setup {
  readonly brokers?: number
  readonly featureLevel?: number
  readonly settings?: Partial<ServerSettings>
  readonly policy?: Partial<TopicPolicy>
}

export class Cluster extends Simulation {
  readonly machines: readonly Machine[]
  readonly client: Client
  readonly admin: Admin
  private readonly setup: Setup
  private readonly processes: Mock<World['process']> = mock.method(this.world, 'process')

  constructor(loop: Loop, setup: Setup) {
    super(1, loop)
    const { brokers = 1, featureLevel = CAPABILITIES.featureLevel } = setup
    this.setup = setup
    this.machines = Array.from({ length: brokers }, (_, broker) => {
      const host = brokerHost(broker)
      const settings = {
        ...brokerSettings(host, SIZES),
        metadataShards: 1,
        defaultReplicationFactor: Math.min(3, brokers),
        segmentTiming: { ...SEGMENT_TIMING, repairDelayMs: 3000 },
        leaseSyncMs: 250,
        membership: membershipOf([0], 60_000),
        capabilities: { ...CAPABILITIES, featureLevel },
        ...setup.settings,
      }
      return new Machine(this.world, { host, settings: () => settings, startMsMax: 60_000 }, this)
    })
    this.client = connect('client', { ports: this.world.process('client').ports, brokers })
    this.admin = this.client.admin()
  }

  get first(): Machine {
    return this.machines[0] as Machine
  }

  async run(
    body: (cluster: Cluster) => Promise<void>,
  ): Promise<{ violations: string[]; story: string[] }> {
    for (const machine of this.machines) machine.start()
    const work = async (): Promise<void> => {
      await this.waitFor('the start', () => this.machines.every(({ ready }) => ready))
      await this.pause(4000)
      await this.admin.createTopic(TOPIC, { policy: { partitions: 1, ...this.setup.policy } })
      await body(this)
    }
    await this.untilAll('the test ends', [work()], 600_000)
    return { violations: this.violations, story: this.story }
  }

  override pause(ms: number): Promise<void> {
    return super.pause(ms)
  }

  async waitFor(
    what: string,
    isDone: () => boolean | Promise<boolean>,
    ms = 30_000,
  ): Promise<void> {
    const deadline = this.world.clock.monotonic() + ms
    while (!(await isDone())) {
      assert.ok(this.world.clock.monotonic() < deadline, `timed out waiting for ${what}`)
      await this.pause(100)
    }
  }

  /** Stops every broker for `downMs`. */
  async restart(downMs = 100): Promise<void> {
    for (const machine of this.machines) machine.kill({ keepUnsynced: false }, downMs, 'is killed')
    await this.pause(downMs)
    await this.waitFor('the restart', () => this.machines.every(({ ready }) => ready))
  }

  /** Writes `key=value` pairs to partition 0 in one batch. A bare key is a tombstone. */
  async put(pairs: string): Promise<void> {
    await using producer = this.client.producer()
    await producer.sendBatch(
      pairs.split(' ').map((pair) => {
        const [key = '', value = null] = pair.split('=')
        return { topic: TOPIC, partition: 0, key, value }
      }),
    )
  }

  async records(): Promise<ConsumerRecord[]> {
    const records = []
    for await (const record of this.client.consumer({ topic: TOPIC, stopAtEnd: true }))
      records.push(record)
    return records
  }

  /** The readable records, in the form that `put` takes. */
  async contents(): Promise<string> {
    return (await this.records())
      .map(({ key, value }) => [key, value].flatMap((part) => part?.toString() ?? []).join('='))
      .join(' ')
  }

  /** The gauge's value on each running broker. */
  gauges(name: string): number[] {
    return this.processes.mock.calls.flatMap(({ result }) =>
      result?.alive === true ? (result.ports.metrics.readGauge(name) ?? []) : [],
    )
  }

  async segments(): Promise<readonly SegmentView[]> {
    return (await this.admin.describeTopic(TOPIC)).ranges.flatMap(({ segments }) => segments)
  }
}

export function onCluster(name: string, setup: Setup, body: (c: Cluster) => Promise<void>): void {
  test(name, async (t) => {
    t.after(() => mock.restoreAll())
    const { violations } = await watched((loop) => new Cluster(loop, setup).run(body))
    assert.deepEqual(violations, [])
  })
}

export interface HeldProposal {
  isHeld: boolean
  isAnswered: boolean
  release(): void
}

/** Delays the next proposal of this kind, as a slow network would. */
export function holdNext(kind: CommandKind): HeldProposal {
  const held: HeldProposal = { isHeld: false, isAnswered: false, release: () => {} }
  const propose: ShardedLog['propose'] = Reflect.get(ShardedLog.prototype, 'propose')
  mock.method(
    ShardedLog.prototype,
    'propose',
    async function (this: ShardedLog, ...args: Parameters<typeof propose>) {
      if (args[0].kind !== kind || held.isHeld) return await propose.apply(this, args)
      held.isHeld = true
      await new Promise<void>((resolve) => {
        held.release = resolve
      })
      return await propose.apply(this, args).finally(() => {
        held.isAnswered = true
      })
    },
  )
  return held
}
