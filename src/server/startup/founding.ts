// Two safeguards for a new cluster: its first brokers become ready together, and a cluster that
// was founded by mistake stops before it holds data.

import { type Address, sameAddress } from '../../base/address.ts'
import type { EastGuardError } from '../../base/errors.ts'
import { sleep } from '../../base/timing.ts'
import { foundedByMistake } from '../../broker/membership/event-log.ts'
import type { MetadataLog } from '../../broker/metadata/types.ts'
import { countServers } from '../../model/cluster/servers.ts'
import type { ClusterIdentity } from '../../model/cluster/swim.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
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

/** Decides whether a founder that is alone in its cluster stops on meeting another cluster. */
export class LoneFounderGuard {
  private readonly log: Log
  private readonly seeds: readonly Address[]
  private readonly stop: (error: EastGuardError) => void
  private metadata: MetadataLog | undefined
  /** A decision that waits for the metadata. */
  private deferred: (() => void) | undefined

  constructor(log: Log, seeds: readonly Address[], stop: (error: EastGuardError) => void) {
    this.log = log
    this.seeds = seeds
    this.stop = stop
  }

  onOtherCluster(own: ClusterIdentity, other: ClusterIdentity, from: Address | undefined): void {
    const isSeed = from !== undefined && this.seeds.some((seed) => sameAddress(seed, from))
    if (isSeed || this.metadata?.localTopics().size === 0) {
      this.stop(foundedByMistake(own, other, from))
    } else if (this.metadata === undefined) {
      this.deferred = () => this.onOtherCluster(own, other, from)
    } else {
      this.log.warn('another cluster is ignored: this broker has topics of its own', {
        cluster: other.id,
        from,
        hint: 'the other cluster probably had a member at this address; check that its clients do not list this broker as a seed',
      })
    }
  }

  metadataLoaded(metadata: MetadataLog): void {
    this.metadata = metadata
    this.deferred?.()
  }
}
