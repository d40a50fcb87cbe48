// The extra latency of reading from a follower, with three brokers and the SDK in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardClient } from '../../../../src/client/client.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import type { Machine } from '../../../../src/sim/machine.ts'
import { plannedClock } from '../../../../src/sim/ports/machine-clock.ts'
import { replicationPlan } from '../../../../src/sim/scenarios/replication/plan.ts'
import { quantile } from '../../../support/broker/data-transport.ts'
import { SLOW_HEARTBEATS } from '../../../support/setups.ts'
import type { TestSetup } from '../../../support/simulate.ts'
import { simulate } from '../../../support/simulate.ts'

const TOPIC = 'tail'
/** Has three brokers with drifting clocks. None of its faults strike. */
const PLAN = replicationPlan(3)
const SETUP: TestSetup = {
  seed: PLAN.seed,
  network: { latencyMs: [0.1, 0.5] },
  deadlineMs: 60_000,
  settings: {
    ...PLAN.settings,
    metadataShards: PLAN.shards,
    metadataTiming: SLOW_HEARTBEATS,
    leaseSyncMs: 250,
  },
  prepare: (cluster) => {
    for (const clock of PLAN.brokers) cluster.add({ clock: plannedClock(clock) })
  },
}
const LATER_MS_MAX = 10
/** In a stream the next entry carries the high watermark; a lone record has no next entry. */
const LOADS = [
  { what: 'a stream', records: 100, everyMs: 1 },
  { what: 'lone records', records: 20, everyMs: 70 },
] as const

/** A client that starts at this broker and prefers to read from it. */
function clientNear(cluster: Cluster, host: string, near: Machine): EastGuardClient {
  return cluster.connect({ seeds: [near.host], hostLabel: near.host }, cluster.clientPorts(host))
}

/** A reader that can reach only this broker. The list grows by how long each record took from its sending. */
function follow(cluster: Cluster, machine: Machine, sentMs: readonly number[]): number[] {
  const host = `reader-${machine.host}`
  for (const other of cluster.machines) {
    if (other !== machine) cluster.world.network.change(host, other.host, { cut: true })
  }
  const tookMs: number[] = []
  const read = async (): Promise<void> => {
    for await (const { offset } of clientNear(cluster, host, machine).consumer({ topic: TOPIC }))
      tookMs.push(cluster.now - (sentMs[offset] as number))
  }
  void read()
  return tookMs
}

test("a follower's tail latency p99 is at most 10 ms above the leader's, also at a low record rate", () =>
  simulate(SETUP, async (cluster) => {
    const client = clientNear(cluster, 'writer', cluster.machine())
    const policy = { partitions: 1, replicationFactor: 3, minInsyncReplicas: 3 }
    const { ranges } = await client.admin().createTopic(TOPIC, { policy })
    const replicas = ranges[0]?.segments[0]?.replicas ?? []
    assert.equal(replicas.length, 3)
    const sentMs: number[] = []
    const readers = replicas.map((node) =>
      follow(cluster, cluster.machine(cluster.indexOf(node)), sentMs),
    )
    const producer = client.producer({ acks: 'all', lingerMs: 0 })
    const p99sOf = async (records: number, everyMs: number): Promise<readonly number[]> => {
      for (let i = 0; i < records; i++) {
        sentMs.push(cluster.now)
        void producer.send({ topic: TOPIC, value: 'record' })
        await cluster.sleep(everyMs)
      }
      await cluster.until(() => readers.every((tookMs) => tookMs.length >= records))
      return readers.map((tookMs) => quantile(tookMs.splice(0), 0.99))
    }
    // The first record waits for connections and a lease.
    await p99sOf(1, 0)
    for (const { what, records, everyMs } of LOADS) {
      const [leader = 0, ...followers] = await p99sOf(records, everyMs)
      const told = `${what}: p99 ${leader} ms at the leader, ${followers.join(' and ')} at followers`
      assert.ok(Math.max(...followers) <= leader + LATER_MS_MAX, told)
    }
  }))
