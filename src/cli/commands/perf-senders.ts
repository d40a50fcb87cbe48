// The two kinds of load of `perf produce`: one producer that batches, or many clients that do not.

import { forEachConcurrently } from '../../base/concurrently.ts'
import type { Client, Producer, ProducerOptions } from '../../client/api.ts'
import type { CommandContext } from '../context.ts'

/** Brokers limit the logins that they check at once. */
const CONNECTING_MAX = 8

interface PerfRecord {
  readonly topic: string
  readonly value: Uint8Array
}

export interface Sender {
  /** The caller keeps at most this many sends unfinished. */
  readonly inFlight: number
  readonly send: () => Promise<unknown>
  readonly close: () => Promise<unknown>
}

export function oneProducer(
  client: Client,
  settings: ProducerOptions,
  record: PerfRecord,
  inFlight: number,
): Sender {
  const producer = client.producer(settings)
  return { inFlight, send: () => producer.send(record), close: () => producer.close() }
}

/** Each record goes to the client that has been free for longest, so it is a request of its own. */
export async function separateClients(
  { newClient, call }: CommandContext,
  settings: ProducerOptions,
  record: PerfRecord,
  count: number,
): Promise<Sender> {
  const clients = Array.from({ length: count }, newClient)
  const close = (): Promise<unknown> => Promise.allSettled(clients.map((each) => each.close()))
  try {
    // Logs in before the measurement starts.
    await forEachConcurrently(clients, CONNECTING_MAX, async (client) => {
      await client.admin().describeTopic(record.topic, call)
    })
  } catch (error) {
    await close()
    throw error
  }
  const free = clients.map((client) => client.producer({ ...settings, lingerMs: 0 }))
  const send = async (): Promise<void> => {
    const producer = free.shift() as Producer
    await producer.send(record)
    free.push(producer)
  }
  return { inFlight: count, send, close }
}
