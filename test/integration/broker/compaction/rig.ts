// Whole brokers and a compacted topic in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TopicPolicy } from '../../../../src/model/topic/policy.ts'
import type { Machine } from '../../../../src/sim/machine.ts'
import { CompactionCluster, TOPIC } from '../../../../src/sim/scenarios/compaction/cluster.ts'
import { watched } from '../../../sim/run.ts'

export class Rig extends CompactionCluster {
  /** Writes `key=value` pairs to partition 0. A bare key is a tombstone. */
  async put(pairs: string): Promise<void> {
    await using producer = this.client.producer()
    await producer.sendBatch(
      pairs.split(' ').map((pair) => {
        const [key = '', value = null] = pair.split('=')
        return { topic: TOPIC, partition: 0, key, value, timestamp: Number(value) }
      }),
    )
  }

  async contents(...options: Parameters<Rig['scan']>): Promise<string> {
    return (await this.scan(...options))
      .map(({ offset, key, value }) => `${offset}:${key}=${value}`)
      .join(' ')
  }

  async compact(): Promise<string> {
    return (await this.client.admin().compactTopic(TOPIC, { timeoutMs: 60_000 })).phase
  }

  async isAlertFiring(): Promise<boolean> {
    const alerts = await this.client.admin().listAlerts()
    return alerts.some(({ name, state }) => name === 'CompactionFailing' && state === 'firing')
  }

  /** The last replica of the oldest segment. */
  get replica(): Machine {
    return this.replicaOf(0)
  }

  replicaOf(segmentIndex: number): Machine {
    const node = this.topic?.ranges[0]?.segments.at(segmentIndex)?.replicas.at(-1)
    return this.machines.find(({ nodeId }) => nodeId === node) ?? assert.fail('no replica')
  }
}

export function onCluster(
  name: string,
  policy: Partial<TopicPolicy>,
  body: (rig: Rig) => Promise<void>,
): void {
  test(name, async () => {
    const { violations } = await watched((loop) => {
      const rig = new Rig(1, loop, 65_536)
      return rig.run({ partitions: 2, ...policy }, () => body(rig))
    })
    assert.deepEqual(violations, [])
  })
}
