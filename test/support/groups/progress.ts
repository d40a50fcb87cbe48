// Progress for tests of the brokers and of the operators' tools.

import type { Deadline } from '../../../src/base/timing.ts'
import { deadlineIn } from '../../../src/base/timing.ts'
import type { Cluster } from '../../../src/client/network/cluster.ts'
import { claimOffsets } from '../../../src/client/offsets/committed.ts'
import {
  commitProgress,
  fetchProgress,
  fetchRecordRequests,
  type ProgressOutcome,
} from '../../../src/client/offsets/progress.ts'
import type { Progress, TrackedRecord } from '../../../src/model/group/progress.ts'
import { addRecordRequest } from '../../../src/wire/native/groups.ts'

/** Each offset has a key and a record that has failed once. */
export function waitingAt(
  offsets: readonly number[],
  changes: Partial<Progress> = {},
  recordChanges: (offset: number) => Partial<TrackedRecord> = () => ({}),
): Progress {
  return {
    epoch: 1,
    sequence: 1,
    position: (offsets.at(-1) ?? 0) + 2,
    keys: offsets.map((offset) => ({ id: 2 ** 52 + offset, offset, lastOffset: offset })),
    records: offsets.map((offset) => ({
      offset,
      lastOffset: offset,
      timestamp: 1_700_000_000_000,
      state: 'waiting',
      attempts: 1,
      dueAtMs: 1_700_000_060_000,
      crashes: 0,
      error: 'Error: mailbox full',
      ...recordChanges(offset),
    })),
    oldestTimestamp: -1,
    isFull: false,
    isReleased: false,
    crashes: 0,
    suspectsEnd: 0,
    appliedRequest: 0,
    ...changes,
  }
}

/** Claims all partitions of the topic, and makes the calls of a member without being one. */
export async function claimAll(client: object, topic = 't', group = 'g', epoch = 1) {
  const { cluster } = client as { cluster: Cluster }
  const deadline = (): Deadline => deadlineIn(cluster.ports.clock, 60_000)
  const { topicId, policy } = (await cluster.freshRoute(topic, deadline())).view
  const partitions = Array.from({ length: policy.partitions }, (_, partition) => ({
    topicId,
    partition,
    epoch,
  }))
  const { incarnation, offsets } = await claimOffsets(cluster, { group, partitions }, deadline())
  return {
    claimed: offsets.map(({ offset }) => offset),
    /** Commits `offset` in the first partitions, one for each progress. */
    commit(offset: number, ...all: Progress[]): Promise<readonly ProgressOutcome[]> {
      const common = { topicId, epoch, offset, metadata: '' }
      const commits = all.map((progress, partition) => ({ partition, progress, ...common }))
      return commitProgress(
        cluster,
        { group, incarnation, rewind: false, offsets: commits },
        deadline(),
      ).then(({ outcomes }) => outcomes)
    },
    fetch: () => fetchProgress(cluster, { group, partitions }, deadline()),
    requests: () => fetchRecordRequests(cluster, group, deadline()),
    retry(offset: number): Promise<unknown> {
      const request = { group, topicId, partition: 0, action: 'retry', offset } as const
      return cluster.call('retrying', addRecordRequest, request, deadline())
    },
  }
}
