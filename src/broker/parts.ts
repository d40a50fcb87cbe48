// The components from which a broker is assembled. The caller opens and closes them.

import type { Scope } from '../base/scope.ts'
import type { DiskSpace } from '../ports/disk.ts'
import { type ObjectStore } from '../ports/object-store.ts'
import type { AuthOptions } from './auth/options.ts'
import type { BackgroundBudget } from './common/background-budget.ts'
import type { MemoryBudget } from './memory/budget.ts'
import type { VoterPlacement } from './metadata/types.ts'
import type { CoordinatorClient, Replicas } from './range/types.ts'
import type { RecoveryParts } from './recovery/dependencies.ts'
import type { Uses } from './rpc/service-parts.ts'
import type { ProcessParts } from './service/dependencies.ts'
import type { DataLinks } from './transport/data/types.ts'

export interface BrokerParts extends Uses<'ports' | 'wallClocks' | 'metadata' | 'store'> {
  /** Absent: clients are neither authenticated nor authorised. */
  readonly auth?: AuthOptions | undefined
  /** The data port transport, which must deliver to `Broker.onDataMessage`. */
  readonly data: DataLinks
  /** Creates the control plane for this broker's replicas. */
  readonly control: (
    scope: Scope,
    replicas: Replicas,
    autoBalance: () => boolean,
  ) => CoordinatorClient
  readonly process: ProcessParts
  readonly memory: MemoryBudget
  /** The budget that `store` was opened with. */
  readonly budget: BackgroundBudget
  readonly placement: VoterPlacement
  readonly recovery: RecoveryParts
  /** The store at `options.objectStore.url`. */
  readonly objectStore?: ObjectStore | undefined
  /** Total and free space of the data disk. */
  space(): Promise<DiskSpace>
}
