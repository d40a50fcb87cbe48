import type { Client, ConsumerRecord } from '../../../src/client/api.ts'
import { stringSerde } from '../../../src/client/serialization.ts'
import { type Cluster } from '../../../src/sim/cluster.ts'

export function numbers(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i)
}

export async function readText(
  client: Client,
  topic: string,
): Promise<ConsumerRecord<Uint8Array, string>[]> {
  const all = []
  const consumer = client.consumer({ topic, stopAtEnd: true, valueDeserializer: stringSerde() })
  for await (const { records } of consumer.batches()) all.push(...records)
  return all
}

/** The topic's values, separated by commas. */
export async function joinedValues({ client }: Cluster, topic: string = 't'): Promise<string> {
  return (await readText(client, topic)).map(({ value }) => value).join()
}
