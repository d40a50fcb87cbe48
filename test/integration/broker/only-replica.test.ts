// A range with one replica cannot fail over, so it must not begin on a broker that is down.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requestContext } from '../../../src/broker/api.ts'
import type { TopicView } from '../../../src/model/topic/metadata.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import type { Machine } from '../../../src/sim/machine.ts'
import { FIVE_VOTERS } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'

const FAULTS: Record<string, (machine: Machine) => unknown> = {
  'been killed': (machine) => machine.kill(),
  'lost power': (machine) => machine.powerOff(),
  frozen: (machine) => machine.pause(60_000, false),
}

async function create(cluster: Cluster, name: string, ranges: number): Promise<TopicView> {
  const policy = { replicationFactor: 1, partitions: ranges, ranges }
  const request = { name, policy, creationToken: '', ifNotExists: false }
  return (await cluster.machine().internals.api.topics.create(requestContext(), request)).topic
}

function brokersOf(cluster: Cluster, topic: TopicView): number[] {
  return topic.ranges.map(({ segments }) => cluster.indexOf(segments[0]?.replicas[0]))
}

for (const [fault, inject] of Object.entries(FAULTS)) {
  test(`a new topic's only replicas avoid two brokers that have just ${fault}`, () =>
    simulate(FIVE_VOTERS, { warmUpMs: 10_000 }, async (cluster) => {
      for (const broker of [3, 4]) inject(cluster.machine(broker))
      const topic = await create(cluster, 'orders', 6)
      assert.deepEqual(
        brokersOf(cluster, topic).sort((a, b) => a - b),
        [0, 0, 1, 1, 2, 2],
      )
    }))

  test(`the only replica of added partitions avoids a broker that has just ${fault}`, () =>
    simulate({ warmUpMs: 10_000 }, async (cluster) => {
      const used = brokersOf(cluster, await create(cluster, 'orders', 2))
      const unused = [0, 1, 2].find((broker) => !used.includes(broker))
      const { topics } = cluster.machine(used[0]).internals.api
      inject(cluster.machine(unused))
      const grown = await topics.addPartitions(requestContext(), { name: 'orders' }, 3)
      assert.equal(grown.ranges.length, 3)
      assert.deepEqual(new Set(brokersOf(cluster, grown)), new Set(used))
    }))
}

test('topics with one replica that are created together are spread evenly', () =>
  simulate({ warmUpMs: 10_000 }, async (cluster) => {
    const topics = await Promise.all(Array.from('abcdef', (name) => create(cluster, name, 1)))
    const brokers = topics.flatMap((topic) => brokersOf(cluster, topic))
    assert.deepEqual(
      brokers.sort((a, b) => a - b),
      [0, 0, 1, 1, 2, 2],
    )
  }))
