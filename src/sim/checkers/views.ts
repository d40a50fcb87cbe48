// Compares every broker's copy of a shard with the true shard, which the checker computes from the
// committed log:
//
// - A partial view has exactly the shard's topics for each hash that it covers, at its own index.
// - It covers every topic that has a segment or a tail on its broker.
// - A full copy has exactly the shard's topics.
// - A copy's index never decreases within a boot, and so no topic's version does.
//
// The checker reads broker memory directly, so it does not affect the run.

import { crc32cOf } from '../../base/checksum.ts'
import type { ShardCopy } from '../../broker/metadata/shards/shard-copy.ts'
import { ShardStateMachine } from '../../broker/metadata/shards/shard-state-machine.ts'
import { emptyState, putTopic } from '../../core/metadata/machine.ts'
import { encodeSnapshot } from '../../core/metadata/snapshot.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { hashOfTopic } from '../../model/cluster/shards.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { Machine, Watcher } from '../machine.ts'
import { exempt } from './exemptions.ts'

type Shards = NonNullable<Machine['shards']>
type Topics = ReadonlyMap<TopicId, Topic>

const NO_LISTENER = { changed: () => {}, applied: () => {}, advanced: () => {} }

/** A shard's topics at every index that the checker could reach. */
class TrueShard {
  readonly history = new Map<number, Topics>([[0, new Map()]])
  private readonly machine: ShardStateMachine

  constructor(shard: number) {
    this.machine = new ShardStateMachine(shard, NO_LISTENER)
  }

  /** Applies the entries that a broker has committed. */
  learn(shards: Shards): void {
    const { machine } = this
    for (const entry of shards.committed(machine.shard, machine.appliedIndex + 1)) {
      if (entry.index !== machine.appliedIndex + 1) return
      machine.apply([entry])
      this.record()
    }
  }

  /** Skips entries that were compacted before the checker saw them. */
  skipTo({ appliedIndex: index, appliedTerm: term, members, state }: ShardStateMachine): void {
    if (index <= this.machine.appliedIndex || members === undefined) return
    this.machine.install({ index, term, members, data: encodeSnapshot(state) })
    this.record()
  }

  private record(): void {
    this.history.set(this.machine.appliedIndex, new Map(this.machine.topics))
  }
}

export class ViewChecker {
  /** Comparisons of a partial view that lacked some topic of its shard. */
  partialViews = 0
  private readonly machines: readonly Machine[]
  private readonly watcher: Watcher
  private truths: TrueShard[] = []
  private indexes = new WeakMap<ShardCopy, number>()
  private readonly checksums = new WeakMap<Topic, number>()

  constructor(machines: readonly Machine[], watcher: Watcher) {
    this.machines = machines
    this.watcher = watcher
  }

  /** Discards all observations. */
  forget(): void {
    this.truths = []
    this.indexes = new WeakMap()
  }

  check(): void {
    const running = this.machines.flatMap(({ host, nodeId, shards }) =>
      shards === undefined || nodeId === undefined ? [] : [{ host, nodeId, shards }],
    )
    for (let shard = 0; shard < (running[0]?.shards.count ?? 0); shard++) {
      const truth = (this.truths[shard] ??= new TrueShard(shard))
      for (const { shards } of running) truth.learn(shards)
      for (const { shards } of running) {
        if (shards.view(shard)?.role === 'leader') truth.skipTo(shards.stateMachineOf(shard))
      }
      for (const { host, nodeId, shards } of running) {
        const copy = shards.copies.of(shard)
        const fault = this.faultOf(copy, truth, nodeId)
        if (fault === undefined) continue
        const what = `${copy.view === undefined ? 'copy' : 'view'} of shard ${shard}`
        this.watcher.violation(`${host}: its ${what} at ${copy.current.appliedIndex} ${fault}`)
      }
    }
  }

  private faultOf(copy: ShardCopy, truth: TrueShard, node: NodeId): string | undefined {
    const { view, current } = copy
    const before = this.indexes.get(copy) ?? 0
    this.indexes.set(copy, current.appliedIndex)
    if (current.appliedIndex < before) return `was at ${before} before`
    const expected = truth.history.get(current.appliedIndex)
    if (expected === undefined) return exempt('compacted-log-index', undefined)
    if (current.topics.size < expected.size) this.partialViews++
    for (const { topicId, name } of current.topics.values()) {
      if (!expected.has(topicId)) return `has '${name}', which the shard lacks`
    }
    for (const topic of expected.values()) {
      const { topicId, name } = topic
      const own = current.topics.get(topicId)
      if (own !== undefined) {
        if (this.checksumOf(own) !== this.checksumOf(topic)) return `has a wrong '${name}'`
      } else if (view?.covers(hashOfTopic(topicId)) ?? true) return `takes '${name}' for deleted`
      else if (isHeld(topic, node)) return `lacks '${name}', which the broker holds`
    }
    return undefined
  }

  private checksumOf(topic: Topic): number {
    let sum = this.checksums.get(topic)
    if (sum === undefined) {
      const state = emptyState()
      putTopic(state, topic)
      const bytes = encodeSnapshot(state)
      sum = crc32cOf(bytes, 0, bytes.length)
      this.checksums.set(topic, sum)
    }
    return sum
  }
}

function isHeld({ ranges }: Topic, node: NodeId): boolean {
  return ranges
    .flatMap(({ segments }) => segments)
    .some(({ replicas, tail }) => replicas.includes(node) || tail?.holders.includes(node))
}
