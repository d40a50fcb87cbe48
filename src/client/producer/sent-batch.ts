// The batches of a PRODUCE request that awaits its answer.

import type { BrokerConnection } from '../network/connection.ts'
import type { ProducerBatch } from './batch.ts'
import type { Lane } from './lane.ts'

/**
 * A class, because V8 allocates an object literal in the old generation once a backlog has kept most
 * of its instances alive. Each finished one would then retain its batch until a full collection.
 */
export class SentBatch {
  readonly lane: Lane
  readonly batch: ProducerBatch
  /** The segment to whose leader the batch was sent. */
  readonly segment: number
  /** The batch was rerouted or reported as stored, so this request's outcome is ignored for it. */
  isDetached = false
  /** The broker of this request has reported the batch as stored. */
  isStored = false

  constructor(lane: Lane, batch: ProducerBatch, segment: number) {
    this.lane = lane
    this.batch = batch
    this.segment = segment
  }
}

export interface InFlightRequest {
  readonly connection: BrokerConnection
  readonly parts: readonly SentBatch[]
  /** The size of its batches. */
  bytes: number
  requestId: number
  sentAtMs: number
}
