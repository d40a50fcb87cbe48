// Appends the brokers' own batches: commands to a schedule log, and deliveries to its target. They
// pass no admission, so a record that was accepted is delivered whatever the policy has become.

import { EastGuardError } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import { TOPIC_ID } from '../../model/id-bytes.ts'
import { collectResults } from '../api/append.ts'
import { ACKS_ALL, KEY_HASH_MAX } from '../common/sinks.ts'
import { openReplicas, type PartitionRef, partitionName } from '../forwarding/locations.ts'
import type { Router } from '../forwarding/router.ts'
import type { Uses } from '../rpc/service-parts.ts'
import { SCHEDULE_CALL_MS } from './timings.ts'

/** Returns the batch's offset, or -1 for a repeat of a pipeline batch. */
const APPEND = {
  name: 'schedules.append',
  request: s.struct({ topicId: TOPIC_ID, partition: s.u32, batch: s.blob }),
  response: s.i64,
}

export function serveAppends({
  calls,
  runtimes,
  store,
}: Uses<'calls' | 'runtimes' | 'store'>): void {
  calls.register(APPEND, async ({ topicId, partition, batch }, { timeoutMs }) => {
    const runtime = runtimes.get(topicId)
    runtime?.use()
    const leader = runtime?.leaderOf(partition)
    if (runtime === undefined || leader === undefined)
      throw new EastGuardError('NOT_LEADER', `another broker leads partition ${partition}`)
    const { sink, done } = collectResults(1)
    leader.produce({
      topicIdBytes: runtime.idBytes,
      topicIdAt: 0,
      partition,
      batch,
      leastKeyHash: 0,
      greatestKeyHash: KEY_HASH_MAX,
      acks: ACKS_ALL,
      timeoutMs,
      deadline: 0,
      sink,
      slot: 0,
      isBrokersOwn: true,
    })
    store.commit()
    const [result] = await done
    if (result instanceof EastGuardError) throw result
    return result?.baseOffset ?? -1
  })
}

/** The batch must be safe to repeat. */
export function appendOwn(router: Router, ref: PartitionRef, batch: Uint8Array): Promise<number> {
  const request = { topicId: ref.runtime.topic.topicId, partition: ref.partition, batch }
  return router.run({
    what: `the write to ${partitionName(ref)}`,
    timeoutMs: SCHEDULE_CALL_MS,
    ref,
    candidates: () => openReplicas(ref).slice(0, 1),
    attempt: (node, ...limits) => router.calls.call(node, APPEND, request, ...limits),
  })
}
