// The Kafka connections of this broker, by the client that they belong to.

import { ANY_CLIENT, type ClientInput } from '../../api/records.ts'
import { Deliveries } from './deliveries.ts'
import type { PartitionQueue } from './partition-queue.ts'
import type { ConsumerConnection, ProducerConnection } from './types.ts'

export interface Connection extends ProducerConnection<PartitionQueue>, ConsumerConnection {
  /** Its key in `byClient`. */
  client: number
}

export class Connections {
  /** By any object that identifies the connection. A closed one stays until its queues are empty. */
  private readonly connections = new Map<object, Connection>()
  private readonly byClient = new Map<number, Set<Connection>>()

  get(id: object): Connection | undefined {
    return this.connections.get(id)
  }

  /** Call it again when the connection's client has changed. */
  open(id: object, input: ClientInput): void {
    const connection = this.connections.get(id) ?? {
      input,
      client: ANY_CLIENT,
      topics: new WeakMap(),
      awaited: new Set(),
      deliveries: new Deliveries(),
      handovers: new WeakMap(),
      heldUp: undefined,
      networkWait: { sinceMs: -Infinity, usedMs: -Infinity },
      hasProduced: false,
      isRedirected: false,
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
  ofClient(client: number): Connection[] {
    if (client === ANY_CLIENT) return Array.from(this.connections.values())
    return [client, ANY_CLIENT].flatMap((key) => Array.from(this.byClient.get(key) ?? []))
  }
}
