// The first brokers of a new cluster become ready together.

import { sleep } from '../../base/timing.ts'
import type { MetadataLog } from '../../broker/metadata/types.ts'
import { countServers } from '../../model/cluster/servers.ts'
import type { Clock } from '../../ports/clock.ts'
import { FOUNDERS_WAIT_MS, FOUNDING_POLL_MS } from '../timings.ts'

/**
 * Waits until `count` servers are registered, so that the first topic gets all its replicas.
 * Gives up after a few seconds, because one of them may have crashed.
 */
export async function awaitBrokers(
  clock: Clock,
  metadata: MetadataLog['state'],
  count: number,
): Promise<void> {
  const deadline = clock.monotonic() + FOUNDERS_WAIT_MS
  const registered = (): number =>
    countServers(metadata.nodes, ([node, { server }]) => server?.id ?? node)
  while (registered() < count && clock.monotonic() < deadline) {
    await sleep(clock, FOUNDING_POLL_MS)
  }
}
