// One shard's local Raft replica and its persistence in the journal.
//
//   raft.take() ──> write(effects): records into the journal ──sync──> persisted(effects)
//
// No new effects are taken until the previous ones are durable. A snapshot from the leader replaces
// all records, so it is written first; on a full disk the replica waits for space.
//
// Checkpoints run concurrently, because records are kept until the snapshot file is durable.
// Entries after the snapshot are appended to the journal again.

import { EMPTY } from '../../../base/bytes.ts'
import { sleep } from '../../../base/timing.ts'
import { isMember } from '../../../core/raft/members.ts'
import { Raft } from '../../../core/raft/raft.ts'
import type { Effects, RaftOptions } from '../../../core/raft/types.ts'
import type { Entry, Members, Snapshot } from '../../../model/cluster/raft.ts'
import type { Clock } from '../../../ports/clock.ts'
import { isDiskFullError } from '../../../ports/disk.ts'
import type { Log } from '../../../ports/log.ts'
import type { Journal } from '../../../storage/journal/journal.ts'
import { JOURNAL_SPACE_POLL_MS } from '../timings.ts'
import { AwaitedCommits } from './awaited-commits.ts'
import {
  encodeShardSnapshot,
  entryRecord,
  foundedRecord,
  hardStateRecord,
  restoreShard,
} from './records.ts'

const NOT_RECOVERED = { snapshot: undefined, records: [] }

export interface ReplicaHost {
  readonly journal: Journal
  readonly clock: Clock
  readonly log: Log
}

export class RaftReplica {
  readonly awaitedCommits: AwaitedCommits = new AwaitedCommits()
  readonly shard: number
  raft: Raft
  /** True while effects are being persisted. */
  busy = false
  /** True while waiting for disk space. The replica ignores messages and ticks meanwhile. */
  isWaitingForSpace = false
  private readonly host: ReplicaHost
  private readonly journal: Journal
  private closing = false
  private checkedMembers: Members | undefined
  private wasMember = false
  private removedAtIndex = -1
  private foundedBy: Members | undefined
  /** Serialises snapshot writes, so that an older one cannot overwrite a newer one. */
  private saving: Promise<unknown> = Promise.resolve()

  /** `founder` is the initial membership if the journal lacks the shard. Throws DAMAGED. */
  constructor(
    shard: number,
    host: ReplicaHost,
    options: RaftOptions,
    founder: Members | undefined,
    now: number,
  ) {
    this.shard = shard
    this.host = host
    this.journal = host.journal
    const found = host.journal.recovered.get(shard)
    const restored = restoreShard(shard, found ?? NOT_RECOVERED)
    host.journal.recovered.delete(shard)
    if (found === undefined) this.foundedBy = founder
    const members = this.foundedBy ?? restored.members
    this.raft = new Raft(options, { ...restored, members }, now)
  }

  /** Whether the log lists this broker as a member. Cached, because every tick asks. */
  get isMember(): boolean {
    const { members, id } = this.raft
    if (members !== this.checkedMembers) {
      this.checkedMembers = members
      this.wasMember = isMember(members, id)
    }
    return this.wasMember
  }

  onRemoved(): void {
    this.removedAtIndex = this.raft.log.lastIndex
  }

  /** Whether the leader has reported this replica's removal, and no entry has arrived since. */
  get wasRemoved(): boolean {
    return this.removedAtIndex === this.raft.log.lastIndex
  }

  /** Returns whether a journal sync is needed, or a promise when installing a snapshot. */
  write(effects: Effects): Promise<void> | boolean {
    const { installed, hardState, entries } = effects
    if (installed) return this.install(effects)
    if (hardState === undefined && entries.length === 0) return false
    if (this.foundedBy !== undefined) {
      this.journal.append(this.shard, foundedRecord(this.foundedBy))
      this.foundedBy = undefined
    }
    if (hardState !== undefined) this.journal.append(this.shard, hardStateRecord(hardState))
    this.append(entries)
    return true
  }

  private append(entries: readonly Entry[]): void {
    for (const entry of entries) this.journal.append(this.shard, entryRecord(entry))
  }

  private install({ entries }: Effects): Promise<void> {
    const { journal } = this
    return this.runExclusive(async () => {
      while (!(await this.trySave())) await sleep(this.host.clock, JOURNAL_SPACE_POLL_MS)
      this.append(entries)
      await journal.sync()
    })
  }

  private async trySave(): Promise<boolean> {
    try {
      await this.save(this.journal.nextPosition)
      this.isWaitingForSpace = false
      return true
    } catch (error) {
      if (!isDiskFullError(error) || this.closing) throw error
      const { shard, isWaitingForSpace } = this
      const message =
        'No disk space for the snapshot of a metadata shard; retrying until space is free'
      if (!isWaitingForSpace) this.host.log.warn(message, { shard, err: error })
      this.isWaitingForSpace = true
      return false
    }
  }

  /**
   * Stores the latest snapshot so that the journal can be trimmed, and resolves with its size. On a
   * full disk it rejects with a DiskError and the old snapshot stays valid.
   */
  checkpoint(): Promise<number> {
    return this.runExclusive(async () => {
      const { raft, journal } = this
      const { lastIndex, snapshot } = raft.log
      const rest = raft.log.slice((snapshot?.index ?? 0) + 1, lastIndex, Number.POSITIVE_INFINITY)
      const position = journal.nextPosition
      // The entries may belong to a term that is not in the journal yet.
      if (rest.length > 0) journal.append(this.shard, hardStateRecord(raft.hardState))
      this.append(rest)
      return this.save(position, journal.sync())
    })
  }

  /** Replaces the log with a snapshot that no leader sent. Nothing sees it before it is durable. */
  restartFrom(snapshot: Snapshot, onRestarted: () => void): Promise<void> {
    const { journal, shard } = this
    const hardState = { term: snapshot.term, vote: undefined }
    return this.runExclusive(async () => {
      const position = journal.nextPosition
      await journal.sync()
      await journal.saveSnapshot(shard, encodeShardSnapshot(hardState, snapshot), position)
      const restored = { hardState, snapshot, entries: [], members: snapshot.members }
      this.raft = new Raft(this.raft.options, restored, this.host.clock.monotonic())
      onRestarted()
    })
  }

  /** Resolves when all snapshot writes have finished. */
  async close(): Promise<void> {
    this.closing = true
    await this.saving
  }

  private runExclusive<T>(save: () => Promise<T>): Promise<T> {
    const saved = this.saving.then(save)
    this.saving = saved.catch(() => undefined)
    return saved
  }

  /** Saves the current snapshot and hard state. Recovery replays records from `position`. */
  private async save(position: number, after?: Promise<void>): Promise<number> {
    const { raft, journal, shard } = this
    const snapshot = raft.log.snapshot ?? this.founding()
    const content = encodeShardSnapshot(raft.hardState, snapshot)
    await after
    await journal.saveSnapshot(shard, content, position)
    return content.length
  }

  /** The snapshot of an empty log. */
  private founding(): Snapshot {
    return { index: 0, term: 0, members: this.raft.log.membersAt(0), data: EMPTY }
  }
}
