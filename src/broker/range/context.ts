// The services that a broker's ranges share. Only the wiring holds the whole set. The classes of
// this folder declare what they need themselves, and those of later folders select it with `Pick`.

import type { SegmentKey } from '../../model/segment/key.ts'
import type { BackgroundBudget } from '../common/background-budget.ts'
import type { TrafficMeter } from '../common/traffic.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { DeliveryMeter } from './delivery-meter.ts'
import type { RangeWorkMeter } from './range-work-meter.ts'
import type { ReplicaIndex } from './replica-index.ts'
import type { RuntimeDeps } from './topic-runtime.ts'

export interface RangeContext extends RuntimeDeps {
  readonly metadata: MetadataLog
  readonly replicaIndex: ReplicaIndex
  readonly budget: BackgroundBudget
  readonly traffic: TrafficMeter
  readonly deliveries: DeliveryMeter
  readonly work: RangeWorkMeter
  /** Called when the local copy of a segment is found damaged. */
  damaged(key: SegmentKey): void
  /** Called after an attempt to write a snapshot for the successor segment `key`. */
  stored(key: SegmentKey, token: string): void
}
