// The Kafka connections of this broker, by the client that they belong to. A client that may spread
// a partition's batches over several connections has a pool for each of its hosts.

import { getOrAdd } from '../../../base/collections/maps.ts'
import { ANY_CLIENT, type ClientInput } from '../../api/records.ts'
import type { TopicRuntime } from '../../range/topic-runtime.ts'
import { Deliveries } from './deliveries.ts'
import type { PartitionQueue } from './partition-queue.ts'
import type { AwaitedDrain, ConsumerConnection, PooledWrites, ProducerConnection } from './types.ts'

export interface Connection extends ProducerConnection<PartitionQueue>, ConsumerConnection {
  /** Its key in `byClient`. */
  client: number
  /** Set by its first queued batch. */
  pool: Pool | undefined
}

interface Pool {
  readonly key: string
  readonly topics: WeakMap<TopicRuntime, PooledWrites<PartitionQueue>>
  readonly awaited: Set<AwaitedDrain>
  size: number
}

export class Connections {
  /** By any object that identifies the connection. A closed one stays until its queues are empty. */
  private readonly connections = new Map<object, Connection>()
  private readonly byClient = new Map<number, Set<Connection>>()
  private readonly pools = new Map<string, Pool>()

  get(id: object): Connection | undefined {
    return this.connections.get(id)
  }

  /** Call it again when the connection's client has changed. */
  open(id: object, input: ClientInput): void {
    const connection = this.connections.get(id) ?? {
      id,
      input,
      client: ANY_CLIENT,
      pool: undefined,
      topics: new WeakMap(),
      awaited: new Set(),
      deliveries: new Deliveries(),
      handovers: new WeakMap(),
      heldUp: undefined,
      networkWait: { sinceMs: -Infinity, usedMs: -Infinity },
      hasProduced: false,
      isRedirected: false,
      queuedCount: 0,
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
    if (connection.queuedCount === 0) this.forget(id, connection)
  }

  private forget(id: object, connection: Connection): void {
    this.connections.delete(id)
    const same = this.byClient.get(connection.client)
    if (same?.delete(connection) === true && same.size === 0)
      this.byClient.delete(connection.client)
    const { pool } = connection
    if (pool !== undefined && --pool.size === 0) this.pools.delete(pool.key)
    connection.pool = undefined
  }

  /** Joins the connection to its pool. Undefined if its client has none. */
  pooledWrites(
    connection: Connection,
    runtime: TopicRuntime,
  ): PooledWrites<PartitionQueue> | undefined {
    const host = connection.input.poolHost()
    if (host === undefined || connection.client === ANY_CLIENT) return undefined
    if (connection.pool === undefined) {
      const key = `${connection.client} ${host}`
      connection.pool = getOrAdd(
        this.pools,
        key,
        (): Pool => ({ key, topics: new WeakMap(), awaited: new Set(), size: 0 }),
      )
      connection.pool.size++
      connection.awaited = connection.pool.awaited
    }
    const { topics } = connection.pool
    const writes = topics.get(runtime) ?? { host, queues: new Map(), drains: new Map() }
    topics.set(runtime, writes)
    return writes
  }

  /** The connections that may belong to the client. */
  ofClient(client: number): Connection[] {
    if (client === ANY_CLIENT) return Array.from(this.connections.values())
    return [client, ANY_CLIENT].flatMap((key) => Array.from(this.byClient.get(key) ?? []))
  }
}
