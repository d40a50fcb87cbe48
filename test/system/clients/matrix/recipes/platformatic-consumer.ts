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
      for await (const message of await consumer.consume(options)) {
        await handle(message)
        await message.commit()
      }
    } catch (error) {
      console.error(error)
    }
    consumer.close(true, (error) => error && console.error(error))
    await setTimeout(1000)
  }
}
