// Notifies customers of their debits, in order. A customer who cannot be reached holds up no other.

import { type EastGuard, jsonSerde, RetryAfter, stringSerde } from 'eastguard'
import { Entry, TOPICS } from './records.ts'
import { type Worker, workerOf } from './worker.ts'

/** The provider will never accept this notification. */
class Refused extends Error {}

/** Without a `url`, the notifications are printed. */
export function startNotifications(client: EastGuard, url: string | undefined): Worker {
  const consumer = client.consumer({
    group: 'notifications',
    // Only this group reads the second topic, so its dead letters can be sent there again.
    topics: [TOPICS.debits, TOPICS.resent],
    keyDeserializer: stringSerde(),
    valueDeserializer: jsonSerde(Entry),
  })
  const ended = consumer.run({
    concurrency: 16,
    nonBlockingRetries: true,
    retry: {
      attempts: 50,
      backoffMs: 1000,
      backoffMaxMs: 600_000,
      isRetriable: (error) => !(error instanceof Refused),
    },
    deadLetterTopic: TOPICS.undelivered,
    eachRecord: async ({ key: customer, value }) => {
      const body = JSON.stringify({ customer, ...value })
      if (url === undefined) return console.log(`notification: ${body}`)
      const response = await fetch(url, {
        method: 'POST',
        // A crash repeats the last second's notifications, which the provider can drop by this key.
        headers: {
          'idempotency-key': [customer, value?.order]
            .map((part) => encodeURIComponent(part ?? ''))
            .join('/'),
        },
        body,
        // With the handler's signal, a deploy would abort the request, and then repeat it.
        signal: AbortSignal.timeout(5000),
      })
      await response.body?.cancel()
      if (!response.ok) throw errorOf(response)
    },
  })
  return workerOf(consumer, ended)
}

function errorOf({ status, headers }: Response): Error {
  const message = `the provider answered ${status}`
  const seconds = Number(headers.get('retry-after'))
  if (seconds > 0) return new RetryAfter(seconds * 1000, { cause: new Error(message) })
  return status === 400 || status === 422 ? new Refused(message) : new Error(message)
}
