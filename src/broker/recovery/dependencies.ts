// The parts of a broker that a recovery uses.

import type { Disk } from '../../ports/disk.ts'
import type { LogStore } from '../../storage/types.ts'
import type { BrokerOptions, BrokerPorts } from '../common/options.ts'
import type { WallClocks } from '../common/wall-clocks.ts'
import type { StorageGarbageCollector } from '../maintenance/storage-garbage-collector.ts'
import type { Shards } from '../metadata/shards/shards.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import type { RecoveryFile } from './recovery-file.ts'

export interface RecoveryParts {
  readonly shards: Shards
  readonly file: RecoveryFile
  readonly disk: Disk
  /** Stops the broker. */
  onDiskFailed(error: Error): void
}

export interface Dependencies extends RecoveryParts {
  readonly options: BrokerOptions
  readonly ports: BrokerPorts
  readonly wallClocks: WallClocks
  readonly metadata: MetadataLog
  readonly store: LogStore
  readonly calls: PeerCalls
  readonly collector: StorageGarbageCollector
}
