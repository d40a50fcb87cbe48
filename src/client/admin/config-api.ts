// Public types of the settings that change while brokers run, and of upgrades.

import type { ClusterConfig, DynamicKey } from '../../model/cluster/config.ts'
import type { UpgradeStatus } from '../../model/cluster/upgrade.ts'
import type { CallOptions } from '../types.ts'

/** Keys and values as in eastguard.yaml. `null` returns a key to each broker's own value. */
export type ConfigChanges = Readonly<Partial<Record<DynamicKey, string | number | boolean | null>>>

export interface ConfigAdmin {
  /** The values in effect on each broker, with their sources. */
  describeConfig(options?: CallOptions): Promise<ClusterConfig>
  /** Makes all the changes or none. Rejects with INVALID_CONFIG. */
  alterConfig(changes: ConfigChanges, options?: CallOptions): Promise<void>
  /** The cluster's feature level, and each broker's release. */
  describeUpgrade(options?: CallOptions): Promise<UpgradeStatus>
  /**
   * Raises the feature level that `upgrade_finalization: manual` holds back, after which no broker
   * can be rolled back. Rejects with UNSUPPORTED_VERSION unless every broker runs the new release.
   */
  finalizeUpgrade(options?: CallOptions): Promise<UpgradeStatus>
}
