// What the steps of the console test share.

import type { EastGuard } from '../../../src/index.ts'
import type { TestCluster } from '../../../src/testing.ts'
import type { Operator } from './browser.ts'

export interface Scene {
  readonly ui: Operator
  readonly cluster: TestCluster
  readonly client: EastGuard
}

export const HTML = '<img src=x onerror="document.title=1"><b>bold</b>'

/** Writes `length` records, which use the partitions from 0 to `partitions - 1` in turn. */
export async function produce(
  client: EastGuard,
  topic: string,
  length: number,
  partitions: number = 1,
): Promise<void> {
  await using producer = client.producer()
  await Promise.all(
    Array.from({ length }, (_, i) =>
      producer.send({
        topic,
        partition: i % partitions,
        key: `user-${i}`,
        value: `{"order":${i},"currency":"EUR"}`,
      }),
    ),
  )
}
