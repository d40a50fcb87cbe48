import type { Consumer } from 'kafkajs'

// Call process.exit() afterwards.
export async function stopConsumer(consumer: Consumer): Promise<void> {
  const isFetching = await new Promise<boolean>((resolve) => {
    consumer.on(consumer.events.FETCH_START, () => resolve(true))
    setTimeout(resolve, 30_000, false)
  })
  if (isFetching) await consumer.disconnect()
}
