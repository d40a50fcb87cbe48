// Starts and stops the parts of the service in order.

import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import * as openTelemetry from '@opentelemetry/api'
import { EastGuard } from 'eastguard'
import { createApi } from './api.ts'
import { startBilling } from './billing.ts'
import { startExpiry } from './expiry.ts'
import { startNotifications } from './notifications.ts'
import { TOPICS } from './records.ts'

const STOP_MS = 10_000
/** For this long, an order that is posted again is not stored again. */
const DEDUPLICATION_WINDOW_MS = 86_400_000

export interface Settings {
  readonly seeds: readonly string[]
  readonly instance: string
  readonly host: string
  readonly port: number
  readonly notifyUrl: string | undefined
}

export interface Service {
  readonly url: string
  /** Rejects if the service cannot go on. */
  readonly ended: Promise<void>
  /** Finishes the requests and the transaction that are in progress. */
  stop(): Promise<void>
}

export async function startService({
  seeds,
  instance,
  host,
  port,
  notifyUrl,
}: Settings): Promise<Service> {
  const client = new EastGuard({ seeds, clientName: `orders-${instance}`, openTelemetry })
  try {
    for (const topic of Object.values(TOPICS))
      await client.admin().createTopic(topic, { ifNotExists: true })
    const { policy } = await client.admin().describeTopic(TOPICS.orders)
    if (!policy.deduplicationWindowMs)
      await client.admin().alterTopic(TOPICS.orders, {
        deduplicationWindowMs: DEDUPLICATION_WINDOW_MS,
      })
    const workers = [
      await startBilling(client, instance),
      startExpiry(client),
      startNotifications(client, notifyUrl),
    ]
    const ended = Promise.race(workers.map((worker) => worker.ended))
    const server = createApi(client, workers).listen(port, host)
    await Promise.race([once(server, 'listening'), ended])
    return {
      url: `http://${host}:${(server.address() as AddressInfo).port}`,
      ended,
      async stop() {
        const timer = setTimeout(() => server.closeAllConnections(), STOP_MS)
        await new Promise((resolve) => server.close(resolve))
        clearTimeout(timer)
        await client.close({ timeoutMs: STOP_MS })
      },
    }
  } catch (error) {
    await client.close()
    throw error
  }
}
