// A cluster for the tests of partial views. Its first broker hosts both shards at first.

import assert from 'node:assert/strict'
import type { ShardedLog } from '../../../../../src/broker/metadata/sharded-log.ts'
import type { Topic } from '../../../../../src/core/metadata/types.ts'
import type { MembersChange } from '../../../../../src/core/raft/types.ts'
import { newTopicId, shardOfName } from '../../../../../src/model/cluster/shards.ts'
import { clusterId } from '../../../../../src/model/ids.ts'
import { createTopic, placement } from '../../../../support/metadata.ts'
import { type Broker, SHARDS, World } from './world.ts'

export const SHARD = 1
export const LIMITS = { watchesMax: 2, expiryMs: 5000, minimumMs: 400 }

export class ViewCluster {
  readonly world: World
  private names = 0

  private constructor(brokers: number) {
    this.world = new World(1, brokers)
    this.world.views = LIMITS
  }

  static async start(brokers: number, level = 2): Promise<ViewCluster> {
    const cluster = new ViewCluster(brokers)
    const { world } = cluster
    for (const broker of world.brokers) world.start(broker)
    await world.run(500)
    const log = cluster.log(0)
    const found = { clusterId: clusterId('c'.repeat(32)), shards: SHARDS, timeMs: 1 }
    await cluster.finish(log.propose({ kind: 'FoundCluster', ...found }))
    await cluster.finish(log.propose({ kind: 'AddNode', nodeId: cluster.broker(0).id }))
    await cluster.setLevel(level)
    return cluster
  }

  async setLevel(level: number): Promise<void> {
    const nodeId = this.broker(0).id
    await this.finish(this.log(0).propose({ kind: 'SetSupportedLevel', nodeId, level }))
    await this.world.run(2000)
  }

  broker(i: number): Broker {
    return this.world.brokers[i] as Broker
  }

  log(i: number): ShardedLog {
    const { log } = this.broker(i)
    assert.ok(log !== undefined)
    return log
  }

  /** Runs the clock until `work` has settled. */
  async finish<T>(work: Promise<T>): Promise<T> {
    let isDone = false
    const done = () => {
      isDone = true
    }
    work.then(done, done)
    assert.ok(await this.world.runUntil(() => isDone, 20_000), 'the work ends')
    return await work
  }

  async until(what: string, isTrue: () => boolean, withinMs = 10_000): Promise<void> {
    assert.ok(await this.world.runUntil(isTrue, withinMs), what)
    assert.deepEqual(this.world.truth.violations, [])
  }

  /** An unused name in SHARD. */
  name(): string {
    for (;;) {
      const name = `topic-${this.names++}`
      if (shardOfName(name, SHARDS) === SHARD) return name
    }
  }

  /** Proposes a topic through broker `by`, with its only replica on broker `holder`. */
  async propose({
    name = this.name(),
    by = 0,
    holder = 0,
    creationToken = '',
  } = {}): Promise<Topic> {
    const topicId = newTopicId(name, this.world.chance.bytes(12))
    const replicas = [placement('', [this.broker(holder).id])]
    const command = createTopic({ name, topicId, placement: replicas, creationToken })
    const result = await this.log(by).propose(command)
    assert.ok(result.ok)
    return result.answer.topic
  }

  create(options: Parameters<ViewCluster['propose']>[0] = {}): Promise<Topic> {
    return this.finish(this.propose(options))
  }

  async delete({ topicId }: Topic, by = 0): Promise<void> {
    assert.ok((await this.finish(this.log(by).propose({ kind: 'DeleteTopic', topicId }))).ok)
  }

  async change(kind: MembersChange['kind'], i: number, leader = 0): Promise<void> {
    const { shards } = this.log(leader)
    const node = this.broker(i).id
    await this.until(kind, () => shards.change(SHARD, { kind, node }) === undefined)
    await this.until('settled', () => shards.view(SHARD)?.settled === true)
  }

  async addVoters(...brokers: number[]): Promise<void> {
    for (const i of brokers) await this.change('add-learner', i)
    for (const i of brokers) await this.change('promote', i)
  }
}
