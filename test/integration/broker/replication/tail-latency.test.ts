// The extra latency of reading from a follower, with three brokers and the SDK in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardClient } from '../../../../src/client/client.ts'
import type { Machine } from '../../../../src/sim/machine.ts'
import { Brokers } from '../../../../src/sim/scenarios/replication/brokers.ts'
import { replicationPlan } from '../../../../src/sim/scenarios/replication/plan.ts'
import { CLIENT_PORT } from '../../../../src/sim/settings.ts'
import { Simulation } from '../../../../src/sim/simulation.ts'
import { watched } from '../../../sim/run.ts'
import { quantile } from '../../../support/broker/data-transport.ts'

const TOPIC = 'tail'
/** Of a plan with three brokers; none of its faults strike. */
const SEED = 3
const WITHIN_MS = 60_000
const LATER_MS_MAX = 10
/** In a stream the next entry carries the high watermark; a lone record has no next entry. */
const LOADS = [
  { what: 'a stream', records: 100, everyMs: 1 },
  { what: 'lone records', records: 20, everyMs: 70 },
] as const

class Run extends Simulation {
  private readonly brokers = new Brokers(this.world, replicationPlan(SEED), this)
  /** By offset. */
  private readonly sentMs: number[] = []

  /** Resolves with what is wrong. */
  async whole(): Promise<readonly string[]> {
    for (const machine of this.brokers.all) machine.start()
    await this.until('the brokers are ready', () => this.brokers.ready, WITHIN_MS)
    await this.untilAll('all is read in time', [this.measure()], WITHIN_MS)
    return this.violations
  }

  private async measure(): Promise<void> {
    const { all, live } = this.brokers
    const client = this.clientOf('writer', all[0] as Machine)
    const policy = { partitions: 1, replicationFactor: 3, minInsyncReplicas: 3 }
    const { ranges } = await client.admin().createTopic(TOPIC, { policy })
    const replicas = ranges[0]?.segments[0]?.replicas ?? []
    assert.equal(replicas.length, 3)
    const readers = replicas.map((node) => this.follow(live.get(node) as Machine))
    const producer = client.producer({ acks: 'all', lingerMs: 0 })
    const p99sOf = async (records: number, everyMs: number): Promise<readonly number[]> => {
      for (let i = 0; i < records; i++) {
        this.sentMs.push(this.world.clock.monotonic())
        void producer.send({ topic: TOPIC, value: 'record' })
        await this.pause(everyMs)
      }
      while (readers.some((tookMs) => tookMs.length < records)) await this.pause(10)
      return readers.map((tookMs) => quantile(tookMs.splice(0), 0.99))
    }
    // The first record waits for connections and a lease.
    await p99sOf(1, 0)
    for (const { what, records, everyMs } of LOADS) {
      const [leader = 0, ...followers] = await p99sOf(records, everyMs)
      const told = `${what}: p99 ${leader} ms at the leader, ${followers.join(' and ')} at followers`
      assert.ok(Math.max(...followers) <= leader + LATER_MS_MAX, told)
    }
  }

  /** A reader that can reach only this broker. The list grows by how long each record took from its sending. */
  private follow(machine: Machine): number[] {
    const { clock, network } = this.world
    const host = `reader-${machine.host}`
    for (const other of this.brokers.all) {
      if (other !== machine) network.change(host, other.host, { cut: true })
    }
    const tookMs: number[] = []
    const read = async (): Promise<void> => {
      for await (const { offset } of this.clientOf(host, machine).consumer({ topic: TOPIC })) {
        tookMs.push(clock.monotonic() - (this.sentMs[offset] as number))
      }
    }
    void read()
    return tookMs
  }

  private clientOf(host: string, near: Machine): EastGuardClient {
    const options = { seeds: [`${near.host}:${CLIENT_PORT}`], hostLabel: near.host }
    return new EastGuardClient(options, this.world.process(host).ports)
  }
}

test("a follower's tail latency p99 is at most 10 ms above the leader's, also at a low record rate", async () => {
  const wrong = await watched((loop) => new Run(SEED, loop, { latencyMs: [0.1, 0.5] }).whole())
  assert.deepEqual(wrong, [])
})
