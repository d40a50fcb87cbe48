// Checks and reports the cluster feature level.

import { EastGuardError } from '../../base/errors.ts'
import type { MetadataLog } from '../../broker/metadata/types.ts'
import { featureLevel, levelFault } from '../../core/metadata/features.ts'
import type { ServerPorts } from '../types.ts'

export function checkFeatureLevel({ state }: MetadataLog, supported: number): void {
  const fault = levelFault(state, supported)
  if (fault !== undefined) throw new EastGuardError('UNSUPPORTED_VERSION', fault)
}

export function reportFeatureLevel(
  { metrics }: ServerPorts,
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
