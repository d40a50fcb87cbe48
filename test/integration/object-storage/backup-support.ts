// Workloads and second clusters for the tests of backups.

import type { ObjectStoreSettings } from '../../../src/broker/common/options.ts'
import type { Client } from '../../../src/client/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { simulate } from '../../support/simulate.ts'
import { idGrant } from '../auth/transaction-support.ts'
import { withStore } from './support.ts'

export const text = (bytes: Uint8Array | null): string => Buffer.from(bytes ?? []).toString()

export async function allowTransactions(c: Cluster): Promise<void> {
  await c.access.grant('admin', [idGrant('produce', 'tx*')])
}

/** Reads and commits this many records as a member of a group that starts at the end. */
export async function consume(client: Client, group: string, topic: string, count: number) {
  const consumer = client.consumer({ group, topics: [topic], from: 'latest' })
  const values: string[] = []
  for await (const { value } of consumer) {
    await consumer.commit()
    if (values.push(text(value)) === count) break
  }
  return values
}

/** Runs `after` on a new cluster, whose store 'old' has what `before` has left in its own. */
export async function acrossClusters(
  before: (c: Cluster) => Promise<void>,
  after: (c: Cluster) => Promise<void>,
  changes: Partial<ObjectStoreSettings> = {},
): Promise<void> {
  const objects = new Map<string, Uint8Array>()
  await simulate(withStore(changes), async (c) => {
    await before(c)
    for (const key of c.store.keys()) objects.set(key, c.store.peek(key) as Uint8Array)
  })
  await simulate(withStore(), async (c) => {
    const source = c.storeAt('old').connect()
    await Promise.all(Array.from(objects, ([key, bytes]) => source.put(key, bytes)))
    await after(c)
  })
}
