// Checks and reports the cluster feature level.

import { EastGuardError } from '../../base/errors.ts'
import {
  brokersBelow,
  featureLevel,
  levelFault,
  supportedLevel,
} from '../../core/metadata/features.ts'
import { OLDEST_SERVED_LEVEL, type Requirement } from '../../model/cluster/versions.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Metrics } from '../../ports/metrics.ts'
import type { MetadataLog } from './types.ts'

export function checkFeatureLevel({ state }: MetadataLog, supported: number): void {
  const fault = levelFault(state, supported)
  if (fault !== undefined) throw new EastGuardError('UNSUPPORTED_VERSION', fault)
}

/** Throws UNSUPPORTED_VERSION while some broker cannot read the feature. */
export function requireFeatureLevel(
  { state }: Pick<MetadataLog, 'state'>,
  { feature, level }: Requirement,
): void {
  if (level <= clusterLevel({ state })) return
  const brokers = brokersBelow(state, level).join(', ')
  throw new EastGuardError(
    'UNSUPPORTED_VERSION',
    `${feature} needs feature level ${level}; these brokers run an earlier release or hold the level back: ${brokers}`,
    { hint: "finish the rolling upgrade; 'eg-cli finalize-upgrade --dry-run' shows what remains" },
  )
}

/** The level to act on. A broker that starts for a recovery may have no copy of the stored one. */
export function clusterLevel({ state }: Pick<MetadataLog, 'state'>): number {
  return Math.max(OLDEST_SERVED_LEVEL, featureLevel(state))
}

export function recordedLevel({ state }: MetadataLog, node: NodeId): number {
  return supportedLevel(state.nodes.get(node))
}

export function reportFeatureLevel(
  metrics: Metrics,
  { state }: MetadataLog,
  supported: number,
): void {
  metrics.gauge('eastguard_feature_level', 'Feature level of the cluster', () =>
    featureLevel(state),
  )
  metrics.gauge(
    'eastguard_feature_level_supported',
    'Highest feature level that this broker supports',
    () => supported,
  )
}
