// The calls of backups and restores to the coordinators of groups and transactions.

import { forEachConcurrently } from '../../../base/concurrently.ts'
import * as s from '../../../base/schema.ts'
import { isProducerGroup } from '../../../model/group/name.ts'
import { RESET_REQUEST, type ResetRequest } from '../../../model/group/offsets.ts'
import {
  PROGRESS_PAGE,
  type ProgressPage,
  RESTORED_GROUP,
} from '../../../model/group/progress-messages.ts'
import { SYSTEM_PARTITIONS } from '../../../model/segment/state-section.ts'
import {
  groupPartition,
  OFFSETS_TOPIC,
  TRANSACTIONS_TOPIC,
} from '../../../model/topic/system-topics.ts'
import type { OffsetCoordinator } from '../../groups/offset-coordinator.ts'
import { type LeaderCallDeps, leaderCall } from '../../system/leader-call.ts'
import type { CommitHolds } from '../../transactions/commit-holds.ts'

const HOLD = s.struct({ token: s.text, partition: s.u32 })
const GROUP = s.struct(RESET_REQUEST)

const HOLD_COMMITS = { name: 'backup.hold', request: HOLD, response: s.empty }
const RELEASE_COMMITS = { name: 'backup.release', request: HOLD, response: s.bool }
const READ_OFFSETS = {
  name: 'backup.readOffsets',
  bulk: true as const,
  request: s.u32,
  response: s.list(GROUP),
}
const RESTORE_OFFSETS = { name: 'backup.restoreOffsets', request: GROUP, response: s.empty }
const READ_PROGRESS = {
  name: 'backup.readProgress',
  bulk: true as const,
  request: s.u32,
  response: PROGRESS_PAGE,
}
const RESTORE_PROGRESS = {
  name: 'backup.restoreProgress',
  request: s.struct(RESTORED_GROUP),
  response: s.empty,
}

/**
 * Many groups are read at once, because each that has offsets of a deleted topic waits for a read
 * barrier, and concurrent reads share one.
 */
const GROUPS_AT_ONCE = 256
const PARTITIONS = Array.from({ length: SYSTEM_PARTITIONS }, (_, partition) => partition)

export interface CoordinatorsDeps extends LeaderCallDeps {
  readonly holds: CommitHolds
  readonly offsetCoordinator: OffsetCoordinator
}

export interface Coordinators {
  /** Rejects unless every transaction coordinator answers. It holds back no commits. */
  checkReady(): Promise<void>
  /**
   * Runs `read` while no transaction commits, after all that have committed have stored their markers.
   * Undefined if one may have committed meanwhile.
   */
  withoutCommits<T>(token: string, read: () => Promise<T>): Promise<T | undefined>
  /** The committed offsets of all groups, without the producer names. */
  readOffsets(): Promise<readonly ResetRequest[]>
  /** The stored progress of all groups, as one page for each offsets partition that has any. */
  readProgress(): Promise<readonly ProgressPage[]>
  /** Adds the offsets that the group lacks, each with its progress, also for topics that do not exist yet. */
  restoreOffsets(group: ResetRequest, progress: readonly Uint8Array[]): Promise<unknown>
}

export function coordinators(deps: CoordinatorsDeps): Coordinators {
  const { systemTopics, holds, offsetCoordinator: offsets } = deps
  const hold = leaderCall(deps, TRANSACTIONS_TOPIC, HOLD_COMMITS, ({ token, partition }) =>
    holds.hold(token, partition).then(() => ({})),
  )
  const release = leaderCall(deps, TRANSACTIONS_TOPIC, RELEASE_COMMITS, ({ token, partition }) =>
    holds.release(token, partition),
  )
  const read = leaderCall(deps, OFFSETS_TOPIC, READ_OFFSETS, (partition) =>
    offsetsIn(offsets, partition),
  )
  const restore = leaderCall(deps, OFFSETS_TOPIC, RESTORE_OFFSETS, (group) =>
    offsets.append({ type: 'restore', ...group }).then(() => ({})),
  )
  const readProgress = leaderCall(deps, OFFSETS_TOPIC, READ_PROGRESS, (partition) =>
    offsets.progressIn(partition),
  )
  const restoreProgress = leaderCall(deps, OFFSETS_TOPIC, RESTORE_PROGRESS, (group) =>
    offsets.append({ type: 'restoreProgress', ...group }).then(() => ({})),
  )
  const partitionsOf = async (topic: string): Promise<readonly number[]> =>
    (await systemTopics.find(topic)) === undefined ? [] : PARTITIONS
  return {
    async checkReady() {
      const partitions = await partitionsOf(TRANSACTIONS_TOPIC)
      await Promise.all(partitions.map((partition) => release(partition, { token: '', partition })))
    },
    async withoutCommits(token, work) {
      const partitions = await partitionsOf(TRANSACTIONS_TOPIC)
      const held = partitions.map((partition) => hold(partition, { token, partition }))
      const [outcome] = await Promise.allSettled([Promise.all(held).then(work)])
      const released = await Promise.all(
        partitions.map((partition) => release(partition, { token, partition }).catch(() => false)),
      )
      if (outcome.status === 'rejected') throw outcome.reason
      // The cluster's first transaction creates the transaction log. If that has happened
      // meanwhile, no hold has covered its commits.
      const isCovered = (await partitionsOf(TRANSACTIONS_TOPIC)).length === partitions.length
      return isCovered && !released.includes(false) ? outcome.value : undefined
    },
    async readOffsets() {
      const partitions = await partitionsOf(OFFSETS_TOPIC)
      return (await Promise.all(partitions.map((partition) => read(partition, partition)))).flat()
    },
    async readProgress() {
      const partitions = await partitionsOf(OFFSETS_TOPIC)
      const pages = await Promise.all(
        partitions.map((partition) => readProgress(partition, partition)),
      )
      return pages.filter(({ length }) => length > 0)
    },
    restoreOffsets: (group, progress) =>
      progress.some(({ length }) => length > 0)
        ? restoreProgress(groupPartition(group.group), { progress, ...group })
        : restore(groupPartition(group.group), group),
  }
}

async function offsetsIn(offsets: OffsetCoordinator, partition: number): Promise<ResetRequest[]> {
  const groups: ResetRequest[] = []
  await forEachConcurrently(
    await offsets.groupsIn(partition),
    GROUPS_AT_ONCE,
    async ({ header }) => {
      const stored = isProducerGroup(header.group) ? undefined : await offsets.fetch(header.group)
      const found = stored && (await offsets.nativeView(stored))
      if (found !== undefined && found.offsets.length > 0)
        groups.push({ group: found.group, kind: found.kind, offsets: found.offsets })
    },
  )
  return groups
}
