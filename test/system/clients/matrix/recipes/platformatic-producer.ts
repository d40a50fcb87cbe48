import { setTimeout } from 'node:timers/promises'
import type { Producer } from '@platformatic/kafka'

// new Producer({ clientId, bootstrapBrokers, idempotent: true, retries: 2 })
export async function sendToOnePartition(
  producer: Producer,
  request: Parameters<Producer['send']>[0],
): Promise<unknown> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await producer.send(request)
    } catch (error) {
      if (attempt === 40) throw error
      producer.clearMetadata()
      await setTimeout(1000)
    }
  }
}
