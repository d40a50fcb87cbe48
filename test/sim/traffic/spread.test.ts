// Placement of new topics on brokers that know each other's load only from reports.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { newestTopics } from '../../../src/sim/newest-topics.ts'
import { brokerHost, CLIENT_PORT } from '../../../src/sim/settings.ts'
import { seedCount } from '../../support/seed-count.ts'
import { watched } from '../run.ts'
import { TappedCluster } from './cluster.ts'

const TOPICS = 500

class Burst extends TappedCluster {
  /** Returns the replicas and leaders per broker, as first placed. */
  async create(brokers: number, creators: number): Promise<{ held: number[]; led: number[] }> {
    this.config = { metadata_shards: 16, auto_balance: 'off' }
    await this.form(brokers)
    const ports = this.cluster.clientPorts('client')
    const admins = Array.from({ length: creators }, (_, i) =>
      this.cluster.connect({ seeds: [`${brokerHost(i)}:${CLIENT_PORT}`] }, ports).admin(),
    )
    const policy = { partitions: 1, replicationFactor: 3 }
    await Promise.all(
      Array.from({ length: TOPICS }, (_, i) =>
        (admins[i % creators] ?? assert.fail()).createTopic(`topic-${i}`, { policy }),
      ),
    )
    const running = this.cluster.brokers
    const placed = newestTopics(running).map(({ active }) => active[0]?.segments[0]?.replicas ?? [])
    assert.equal(placed.length, TOPICS)
    return {
      held: running.map(({ nodeId }) => placed.filter((nodes) => nodes.includes(nodeId)).length),
      led: running.map(({ nodeId }) => placed.filter(([leader]) => leader === nodeId).length),
    }
  }
}

for (const brokers of [5, 10]) {
  for (const creators of [1, brokers]) {
    test(`${TOPICS} topics created at once through ${creators} of ${brokers} brokers spread evenly [long]`, async () => {
      for (let seed = 1; seed <= seedCount(4, 1); seed++) {
        const { held, led } = await watched((loop) => {
          const run = new Burst(seed, loop)
          return run.finish(run.create(brokers, creators), 600_000)
        })
        // Random placement would leave gaps of 20 to 30.
        for (const counts of [held, led])
          assert.ok(
            Math.max(...counts) - Math.min(...counts) <= 10,
            `seed ${seed}: ${counts.join()}`,
          )
      }
    })
  }
}
