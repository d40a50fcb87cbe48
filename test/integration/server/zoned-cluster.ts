// The brokers of the zones scenario, for tests with fixed steps in virtual time.

import assert from 'node:assert/strict'
import { sleep } from '../../../src/base/timing.ts'
import type { Admin, Client } from '../../../src/client/api.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import { Brokers, type Setup } from '../../../src/sim/scenarios/zones/brokers.ts'
import { simWorld, type World } from '../../../src/sim/world.ts'
import { hashes } from '../../support/access.ts'
import { driven } from '../../support/virtual-time.ts'

export class ZonedCluster {
  readonly world: World = simWorld(2)
  readonly brokers: Brokers
  readonly client: Client
  readonly admin: Admin

  /** By default no repair delay ends within a test. */
  static run(setup: Partial<Setup>, body: (cluster: ZonedCluster) => Promise<void>): Promise<void> {
    const cluster = new ZonedCluster({ zones: '   ', repairDelayMs: 3_600_000, hashes, ...setup })
    return driven(cluster.world.clock, async () => {
      for (const machine of cluster.brokers.machines) machine.start()
      await cluster.caughtUp()
      await body(cluster)
    })
  }

  private constructor(setup: Setup) {
    this.brokers = new Brokers(this.world, setup, {
      trace() {},
      violation: (what) => assert.fail(what),
    })
    this.client = this.brokers.connect()
    this.admin = this.client.admin()
  }

  node(broker: number): NodeId {
    return this.brokers.machine(broker).nodeId as NodeId
  }

  sleep(ms: number): Promise<void> {
    return sleep(this.world.clock, ms)
  }

  async until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    for (let tries = 0; !(await holds()); tries++) {
      assert.ok(tries < 900, `timed out until ${what}; ${this.brokers.notCaughtUp}`)
      await this.sleep(100)
    }
  }

  caughtUp(): Promise<void> {
    return this.until('all have caught up', () => this.brokers.notCaughtUp === undefined)
  }

  async alert(name: string): Promise<string | undefined> {
    return (await this.admin.listAlerts()).find((alert) => alert.name === name)?.message
  }

  /** Fills a segment with every two records. */
  async write(topic: string, records: number): Promise<void> {
    const policy = { partitions: 1, segmentEntries: 2 }
    await this.admin.createTopic(topic, { policy, ifNotExists: true })
    const producer = this.client.producer()
    for (let i = 0; i < records; i++) await producer.send({ topic, value: String(i) })
  }

  async count(topic: string): Promise<number> {
    let count = 0
    for await (const _ of this.client.consumer({ topic, stopAtEnd: true })) count++
    return count
  }
}
