import { setTimeout } from 'node:timers/promises'
import type { Consumer, Message } from '@platformatic/kafka'

// newConsumer: () => new Consumer({ clientId, bootstrapBrokers, groupId, sessionTimeout: 10_000 })
export async function consumeForever(
  newConsumer: () => Consumer,
  topics: string[],
  handle: (message: Message) => unknown,
): Promise<never> {
  const options = {
    topics,
    autocommit: false,
    mode: 'committed',
    fallbackMode: 'earliest',
  } as const
  for (;;) {
    const consumer = newConsumer().on('error', console.error)
    try {
      const stream = await consumer.consume(options)
      // After a failed rebalance, the stream may not end, and a commit may never return.
      consumer.on('error', (error) => stream.destroy(error))
      for await (const message of stream) {
        await handle(message)
        await Promise.race([message.commit(), setTimeout(10_000)])
      }
    } catch (error) {
      console.error(error)
    }
    consumer.close(true, (error) => error && console.error(error))
    await setTimeout(1000)
  }
}
