// Reads a topic to its end.

import type { Client, ConsumerRecord } from '../../../src/client/api.ts'
import type { ConsumerOptions } from '../../../src/client/consumer/api.ts'

type ReadOptions = Omit<ConsumerOptions, 'topic'>

/** The records that the topic has now. */
export async function readAll(
  client: Client,
  topic: string,
  options: ReadOptions = {},
): Promise<ConsumerRecord[]> {
  const records = []
  for await (const record of client.consumer({ topic, stopAtEnd: true, ...options }))
    records.push(record)
  return records
}

export async function readValues(
  client: Client,
  topic: string,
  options?: ReadOptions,
): Promise<string[]> {
  return (await readAll(client, topic, options)).map(({ value }) => value?.toString() ?? '')
}
