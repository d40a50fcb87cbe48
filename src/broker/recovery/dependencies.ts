// The parts of a broker that a recovery uses.

import type { Disk } from '../../ports/disk.ts'
import type { StorageGarbageCollector } from '../maintenance/storage-garbage-collector.ts'
import type { Shards } from '../metadata/shards/shards.ts'
import type { LoadDeps } from '../range/load.ts'
import type { Replicas } from '../range/types.ts'
import type { Uses } from '../rpc/service-parts.ts'
import type { RecoveryFile } from './recovery-file.ts'

export interface RecoveryParts {
  readonly shards: Shards
  readonly file: RecoveryFile
  readonly disk: Disk
  /** Stops the broker. */
  onDiskFailed(error: Error): void
}

export interface Dependencies
  extends RecoveryParts,
    Uses<'scope' | 'options' | 'ports' | 'wallClocks' | 'metadata' | 'store' | 'calls'> {
  readonly collector: StorageGarbageCollector
  readonly context: LoadDeps
  readonly replicas: Pick<Replicas, 'fence'>
}
