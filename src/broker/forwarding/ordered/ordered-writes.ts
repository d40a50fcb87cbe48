// Takes the batches of Kafka producers. They go through a queue per connection and partition, unless
// they have a producer id and their client handles leader changes itself.

import { BATCH_HEADER_BYTES, NO_PRODUCER, producerId } from '../../../model/batch/header.ts'
import type { ProduceRequest } from '../../common/sinks.ts'
import type { TopicRuntime } from '../../range/topic-runtime.ts'
import type { Connection, Connections } from './connections.ts'
import { DrainBarrier } from './drain-barrier.ts'
import { serveDrains } from './drain-handler.ts'
import { PartitionQueue } from './partition-queue.ts'
import type { OrderedDeps, TopicWrites } from './types.ts'

export class OrderedWrites {
  private readonly deps: OrderedDeps
  private readonly barrier: DrainBarrier
  private readonly connections: Connections

  constructor(deps: OrderedDeps, connections: Connections) {
    this.deps = deps
    this.connections = connections
    this.barrier = new DrainBarrier(deps)
    serveDrains(deps, (client) => connections.ofClient(client))
  }

  produce(id: object, request: ProduceRequest): void {
    const { topicIdBytes, topicIdAt, partition, batch } = request
    const connection = this.connections.get(id)
    if (connection === undefined) return this.deps.produceLocally(request)
    connection.hasProduced = true
    const isQueued =
      batch.length >= BATCH_HEADER_BYTES &&
      (producerId(batch) === NO_PRODUCER || connection.input.hidesMoves())
    const runtime = isQueued ? this.deps.runtimes.find(topicIdBytes, topicIdAt) : undefined
    if (runtime === undefined) return this.deps.produceLocally(request)
    runtime.use()
    const writes = writesOf(connection, runtime)
    writes.lastWriteMs = this.deps.clock.monotonic()
    // Partitions that do not exist must not fill the maps.
    const exists = partition >= 0 && partition < runtime.topic.policy.partitions
    if (exists) writes.writtenMs.set(partition, writes.lastWriteMs)
    writes.hasWrittenWithoutTerm ||= runtime.terms.of(partition) === undefined
    connection.isRedirected ||=
      connection.input.needsRedirect() && runtime.leaderOf(partition) === undefined
    if (connection.isRedirected) {
      if (exists) writes.redirectReportedMs.set(partition, Infinity)
      return request.sink.refused(request.slot, 'NOT_LEADER', 'this broker is stopping')
    }
    let queue = writes.queues.get(partition)
    if (queue === undefined) {
      queue = new PartitionQueue(
        this.deps,
        this.barrier,
        { runtime, partition },
        { connection, writes },
        () => {
          writes.queues.delete(partition)
          if (--connection.queueCount === 0 && connection.isClosed) this.connections.close(id)
        },
      )
      writes.queues.set(partition, queue)
      connection.queueCount++
    }
    queue.add(request)
  }
}

function writesOf({ topics }: Connection, runtime: TopicRuntime): TopicWrites<PartitionQueue> {
  let writes = topics.get(runtime)
  if (writes === undefined) {
    writes = {
      queues: new Map(),
      drainedEpochs: new Map(),
      refused: new Set(),
      redirectReportedMs: new Map(),
      lastWriteMs: 0,
      writtenMs: new Map(),
      hasWrittenWithoutTerm: false,
    }
    topics.set(runtime, writes)
  }
  return writes
}
