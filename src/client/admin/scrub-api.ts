// Public types of scrubbing.

import type { NodeId } from '../../model/ids.ts'
import type { ScrubCounts, ScrubStatus } from '../../model/segment/scrub.ts'
import type { CallOptions } from '../types.ts'

/** `timeoutMs` limits how long a broker may fail to answer, not the whole scrub. */
export interface ScrubOptions extends CallOptions {
  readonly onProgress?: (report: ScrubReport) => void
}

export interface BrokerScrub extends ScrubStatus {
  readonly nodeId: NodeId
  readonly nodeNumber: number
  /** Why the broker did not finish. */
  readonly error: string | undefined
}

export interface ScrubReport extends ScrubCounts {
  /** Every broker checked all its copies and no damage remains. */
  readonly healthy: boolean
  readonly brokers: readonly BrokerScrub[]
}
