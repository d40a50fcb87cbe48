import type { Message, Producer } from 'kafkajs'

// new Kafka({ brokers, retry }).producer({ idempotent: true })
export const retry = { retries: 120, maxRetryTime: 1000 }

export async function sendByPartition(
  sender: Pick<Producer, 'send'>, // a producer or a transaction
  topic: string,
  messages: (Message & { partition: number })[],
): Promise<void> {
  for (const partition of new Set(messages.map((each) => each.partition)))
    await sender.send({ topic, messages: messages.filter((each) => each.partition === partition) })
}
