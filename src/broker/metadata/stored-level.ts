// The feature level as shard 0 stores it. Only a starting broker sees one that it does not serve.

import { brokersBelow, featureLevel, lowestSupportedLevel } from '../../core/metadata/features.ts'
import { OLDEST_SERVED_LEVEL } from '../../model/cluster/versions.ts'
import type { MetadataLog } from './types.ts'

export function storedLevel({ state }: MetadataLog): number {
  return featureLevel(state)
}

export function hasServedLevel(log: MetadataLog): boolean {
  return storedLevel(log) >= OLDEST_SERVED_LEVEL
}

/** Their numbers, in ascending order. */
export function brokersBelowServedLevel({ state }: MetadataLog): number[] {
  return brokersBelow(state, OLDEST_SERVED_LEVEL).sort((a, b) => a - b)
}

/** Whether the cluster exists, and its founder's level is in effect. */
export function isFounded({ state }: MetadataLog): boolean {
  return state.cluster !== undefined && featureLevel(state) >= lowestSupportedLevel(state)
}
