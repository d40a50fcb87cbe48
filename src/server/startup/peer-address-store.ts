// Persists peer addresses for the next boot. A write that hits a full disk is retried on a timer,
// because membership may not change again.

import { type Address, sameAddress } from '../../base/address.ts'
import { PeriodicTask } from '../../base/periodic-task.ts'
import type { Scope } from '../../base/scope.ts'
import type { PeerInfo } from '../../broker/common/options.ts'
import type { Log } from '../../ports/log.ts'
import type { DataDir } from '../../storage/datadir/data-dir.ts'
import { isFull } from '../lifecycle/disk-failure.ts'

const RETRY_MS = 60_000

export interface PeerAddressStoreOptions {
  readonly scope: Scope
  readonly log: Log
  readonly dataDir: Pick<DataDir, 'peers' | 'savePeers'>
  /** All known peers. */
  readonly known: () => readonly Pick<PeerInfo, 'cluster' | 'state'>[]
  /** Called on any disk error other than a full disk. */
  onFailed(error: Error): void
}

export class PeerAddressStore {
  private readonly options: PeerAddressStoreOptions
  /**
   * Stored peers not seen in this boot. They are kept because one may return with an empty disk
   * and, unless contacted, found a separate cluster.
   */
  private unseen: readonly Address[]
  private readonly retry: PeriodicTask

  constructor(options: PeerAddressStoreOptions) {
    this.options = options
    this.unseen = options.dataDir.peers
    this.retry = new PeriodicTask(options.scope, {}, () => this.onPeersChanged())
  }

  /** Call when the set of known peers changes. */
  onPeersChanged(): void {
    const { dataDir } = this.options
    const known = this.options.known()
    this.unseen = this.unseen.filter(
      (peer) => !known.some(({ cluster }) => sameAddress(cluster, peer)),
    )
    const present = known.filter(({ state }) => state !== 'left').map(({ cluster }) => cluster)
    dataDir.savePeers([...present, ...this.unseen]).catch((error: unknown) => this.failed(error))
  }

  private failed(error: unknown): void {
    if (!isFull(error)) return this.options.onFailed(error as Error)
    const { scope, log } = this.options
    if (scope.stopped || !this.retry.isPaused) return
    const text =
      'could not save peer addresses because the disk is full; until a retry succeeds, a restart relies on seeds'
    log.warn(text, { err: error })
    this.retry.runWithin(RETRY_MS)
  }
}
