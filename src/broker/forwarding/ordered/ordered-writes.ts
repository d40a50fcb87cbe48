// Takes the batches of Kafka producers. Those without a producer id go through a queue per
// connection and partition, because only their order of arrival says how they must be stored.

import { BATCH_HEADER_BYTES, NO_PRODUCER, producerId } from '../../../model/batch/header.ts'
import { ANY_CLIENT, type ProducerInput } from '../../api/records.ts'
import type { ProduceRequest } from '../../common/sinks.ts'
import type { TopicRuntime } from '../../range/topic-runtime.ts'
import { DrainBarrier } from './drain-barrier.ts'
import { serveDrains } from './drain-handler.ts'
import { PartitionQueue } from './partition-queue.ts'
import type { OrderedWritesDeps, ProducerConnection, TopicWrites } from './types.ts'

interface Connection extends ProducerConnection<PartitionQueue> {
  /** Its key in `byClient`. */
  client: number
}

export class OrderedWrites {
  private readonly deps: OrderedWritesDeps
  private readonly barrier: DrainBarrier
  /** By any object that identifies the connection. A closed one stays until its queues are empty. */
  private readonly connections = new Map<object, Connection>()
  private readonly byClient = new Map<number, Set<Connection>>()

  constructor(deps: OrderedWritesDeps) {
    this.deps = deps
    this.barrier = new DrainBarrier(deps)
    serveDrains(deps, (client) => this.ofClient(client))
  }

  /** Call it again when the connection's client has changed. */
  open(id: object, input: ProducerInput): void {
    const connection = this.connections.get(id) ?? {
      input,
      client: ANY_CLIENT,
      topics: new WeakMap(),
      awaited: new Set(),
      hasProduced: false,
      queueCount: 0,
      isClosed: false,
    }
    this.forget(id, connection)
    const client = input.client()
    connection.client = client
    this.connections.set(id, connection)
    this.byClient.set(client, (this.byClient.get(client) ?? new Set<Connection>()).add(connection))
  }

  close(id: object): void {
    const connection = this.connections.get(id)
    if (connection === undefined) return
    connection.isClosed = true
    if (connection.queueCount === 0) this.forget(id, connection)
  }

  private forget(id: object, connection: Connection): void {
    this.connections.delete(id)
    const same = this.byClient.get(connection.client)
    if (same?.delete(connection) === true && same.size === 0)
      this.byClient.delete(connection.client)
  }

  /** The connections that may belong to the client. */
  private ofClient(client: number): Connection[] {
    if (client === ANY_CLIENT) return Array.from(this.connections.values())
    return [client, ANY_CLIENT].flatMap((key) => Array.from(this.byClient.get(key) ?? []))
  }

  produce(id: object, request: ProduceRequest): void {
    const { topicIdBytes, topicIdAt, partition, batch } = request
    const connection = this.connections.get(id)
    if (connection === undefined) return this.deps.produceLocally(request)
    connection.hasProduced = true
    const hasNoId = batch.length >= BATCH_HEADER_BYTES && producerId(batch) === NO_PRODUCER
    const runtime = hasNoId ? this.deps.runtimes.find(topicIdBytes, topicIdAt) : undefined
    if (runtime === undefined) return this.deps.produceLocally(request)
    runtime.use()
    const writes = writesOf(connection, runtime)
    writes.lastWriteMs = this.deps.clock.monotonic()
    let queue = writes.queues.get(partition)
    if (queue === undefined) {
      queue = new PartitionQueue(
        this.deps,
        this.barrier,
        { runtime, partition },
        { connection, writes },
        () => {
          writes.queues.delete(partition)
          if (--connection.queueCount === 0 && connection.isClosed) this.forget(id, connection)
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
    writes = { queues: new Map(), drainedEpochs: new Map(), lastWriteMs: 0 }
    topics.set(runtime, writes)
  }
  return writes
}
