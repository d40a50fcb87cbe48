// Tells coordinators which ranges somebody waits for, because those that seem idle fail over last.
// A request is repeated to a coordinator that is elected just after it.

import { shardOfTopic } from '../../model/cluster/shards.ts'
import type { NodeId } from '../../model/ids.ts'
import type { SegmentMessage } from '../../wire/peer/segments.ts'
import { FAILOVER_REQUEST_MS } from '../common/timings.ts'
import type { RangeKey } from '../coordinator/range-reconcile-queue.ts'
import type { ControlOptions } from '../coordinator/types.ts'
import { rangeId } from '../metadata/segment-load.ts'

interface Request {
  readonly key: RangeKey
  readonly shard: number
  readonly atMs: number
}

export class FailoverRequests {
  private readonly options: ControlOptions
  private readonly send: (to: NodeId, message: SegmentMessage) => void
  /** Oldest first. */
  private readonly recent = new Map<string, Request>()

  constructor(options: ControlOptions, send: (to: NodeId, message: SegmentMessage) => void) {
    this.options = options
    this.send = send
    options.shards.onNewTerm((shard) => {
      for (const request of this.unexpired().values())
        if (request.shard === shard) this.forward(request)
    })
  }

  add({ topicId, range }: RangeKey): void {
    const { shards, ports, trustsLeases } = this.options
    const key = { topicId, range }
    if (trustsLeases() || this.unexpired().has(rangeId(key))) return
    const request = {
      key,
      shard: shardOfTopic(topicId, shards.count),
      atMs: ports.clock.monotonic(),
    }
    this.recent.set(rangeId(key), request)
    this.forward(request)
  }

  private unexpired(): ReadonlyMap<string, Request> {
    const sinceMs = this.options.ports.clock.monotonic() - FAILOVER_REQUEST_MS
    for (const [id, { atMs }] of this.recent) {
      if (atMs > sinceMs) break
      this.recent.delete(id)
    }
    return this.recent
  }

  private forward({ key, shard }: Request): void {
    const to = this.options.shards.leaderOf(shard)?.node
    if (to !== undefined) this.send(to, { kind: 'range-awaited', key })
  }
}
