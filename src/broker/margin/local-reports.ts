// Answers the questions of a survey: what this broker coordinates, and which copies it lacks.

import { EastGuardError } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import { NODE_ID } from '../../model/id-bytes.ts'
import type { MetadataLog, VoterPlacement } from '../metadata/types.ts'
import type { RangeContext } from '../range/context.ts'
import type { CoordinatorClient } from '../range/types.ts'
import type { SegmentRepairer } from '../repair/segment-repairer.ts'
import { REPAIRS_STALLED_MS } from '../repair/timings.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { ReplicaSets } from './replica-sets.ts'

const NODES = s.list(NODE_ID)
const SHARD_AT = { shard: s.u32, index: s.u53 }

export const LED_SHARDS = {
  name: 'margin.shards',
  /** The caller's index of shard 0. */
  request: s.u53,
  response: s.struct({
    ring: NODES,
    shards: s.list(s.struct({ ...SHARD_AT, stages: s.list(NODES), isPlaced: s.bool })),
    sets: s.list(
      s.struct({
        replicas: NODES,
        replicationFactor: s.u16,
        minInsyncReplicas: s.u16,
        segments: s.u32,
      }),
    ),
  }),
}

export const LED_BYTES = {
  name: 'margin.bytes',
  request: s.empty,
  response: s.list(s.struct({ replicas: NODES, replicationFactor: s.u16, bytes: s.u53 })),
}

export const COPIES = {
  name: 'margin.copies',
  request: s.list(s.struct(SHARD_AT)),
  response: s.struct({ lacking: s.list(NODES), isStalled: s.bool, isFull: s.bool }),
}

interface Dependencies {
  readonly metadata: MetadataLog
  readonly placement: VoterPlacement
  readonly calls: PeerCalls
  readonly context: Pick<RangeContext, 'store' | 'replicaIndex'>
  readonly control: CoordinatorClient
  readonly repairs: SegmentRepairer
}

export function serveSurveys(deps: Dependencies): void {
  const { metadata, placement, calls, context, control, repairs } = deps
  const sets = new ReplicaSets((shard) => placement.topicsOf(shard))
  metadata.onChange((changed, shard) => sets.onChanged(changed, shard))
  calls.register(LED_SHARDS, async (registryIndex) => {
    await placement.reach(CLUSTER_SHARD, registryIndex)
    const { ring, shards } = placement.outlook()
    for (const { shard } of shards) placement.announce(shard)
    return { ring, shards, sets: sets.read(shards.map(({ shard }) => shard)) }
  })
  calls.register(LED_BYTES, () =>
    sets
      .read(placement.outlook().shards.map(({ shard }) => shard))
      .filter(({ bytes }) => bytes > 0),
  )
  calls.register(COPIES, async (shards) => {
    // A broker that has not applied an assignment does not know that it lacks the copy.
    await Promise.all(shards.map(({ shard, index }) => placement.reach(shard, index)))
    if (control.conditionOf(calls.nodeId).isStopping)
      throw new EastGuardError('BROKER_STOPPED', 'the broker is shutting down')
    const { broken, restarted } = context.replicaIndex
    // After a restart, a replica cannot end its open segment alone.
    const unproven = [...restarted].filter(({ topic }) => topic.policy.minInsyncReplicas > 1)
    const open = [...broken, ...unproven].map((replica) => replica.open)
    const all = [...repairs.incomplete(), ...open].map(({ replicas }) => replicas)
    return {
      lacking: [...new Map(all.map((replicas) => [replicas.join(), replicas])).values()],
      isStalled: repairs.pendingCount === 0 || repairs.stalledMs >= REPAIRS_STALLED_MS,
      isFull: context.store.isFull,
    }
  })
}
