// A broker's share of the cluster's data, as `describe-cluster` shows it.

import type { NodeId } from '../ids.ts'

export interface BrokerUsage {
  readonly nodeId: NodeId
  /** Active ranges that the broker leads. */
  readonly rangesLed: number
  /** Open segments that the broker holds, as leader or follower. */
  readonly openReplicas: number
  /** Recent write rate of those segments. */
  readonly writeBytesPerSecond: number
  /** Size of all its segments, open and sealed. Undefined if it has not reported recently. */
  readonly storedBytes: number | undefined
}
