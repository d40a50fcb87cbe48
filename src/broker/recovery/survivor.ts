// Every broker's part in a recovery: it reports its metadata and bans the lost brokers.

import { forEachConcurrently } from '../../base/concurrently.ts'
import { EastGuardError } from '../../base/errors.ts'
import { PrioritySemaphore } from '../../base/limits/priority-semaphore.ts'
import { featureLevel } from '../../core/metadata/features.ts'
import { emptyState, putTopic } from '../../core/metadata/machine.ts'
import type { CopyStatus } from '../../core/metadata/recovery/shard-plan.ts'
import { registeredServers } from '../../core/metadata/servers.ts'
import { encodeSnapshot } from '../../core/metadata/snapshot.ts'
import type { Snapshot } from '../../model/cluster/raft.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import type { NodeId } from '../../model/ids.ts'
import { isDiskFullError } from '../../ports/disk.ts'
import { stateAtEnd } from '../metadata/shards/journaled-state.ts'
import type { Dependencies } from './dependencies.ts'
import { PREPARE, READ_COPY, SURVEY, type Survey, serveInParts } from './methods.ts'

const CONCURRENT_SNAPSHOTS = 8

export function interrupted(): EastGuardError {
  return new EastGuardError(
    'METADATA_CONFLICT',
    'a restart or another recovery has interrupted this one',
    { hint: 'run recover-metadata again' },
  )
}

export class Survivor {
  private readonly deps: Dependencies
  /** A recovery is prepared only between restarts of shards, so its survey sees them. */
  private readonly changes = new PrioritySemaphore(1)
  private run = ''

  constructor(deps: Dependencies) {
    this.deps = deps
    serveInParts(deps.calls, SURVEY, () => this.survey())
    serveInParts(deps.calls, READ_COPY, (copy) => this.read(copy))
    deps.calls.register(PREPARE, ({ run, lost }) => this.changes.run(() => this.prepare(run, lost)))
  }

  /** Makes this broker the only voter of these shards, unless another recovery has begun. */
  restartShards(run: string, snapshots: readonly (readonly [number, Snapshot])[]): Promise<void> {
    const { shards, calls } = this.deps
    return this.changes.run(async () => {
      if (run !== this.run) throw interrupted()
      await forEachConcurrently(snapshots, CONCURRENT_SNAPSHOTS, async ([shard, snapshot]) => {
        calls.throwIfStopped()
        await this.durably(shards.groups.restartFrom(shard, snapshot))
      })
    })
  }

  private survey(): Survey {
    const { shards, options, file } = this.deps
    const applied = shards.stateMachineOf(CLUSTER_SHARD).state
    const logged = stateAtEnd(CLUSTER_SHARD, shards.groups.logOf(CLUSTER_SHARD))
    const state = logged.appliedIndex > applied.appliedIndex ? logged : applied
    return {
      run: this.run,
      level: state.cluster === undefined ? 0 : featureLevel(state),
      voters: Math.min(state.cluster?.voters ?? 0, registeredServers(state.nodes)),
      brokers: Array.from(state.nodes, ([nodeId, { number, role, profile }]) => ({
        nodeId,
        nodeNumber: number,
        name: profile?.name ?? '',
        role,
      })),
      alive: options
        .others()
        .filter((peer) => peer.state === 'alive' || peer.state === 'suspect')
        .map(({ nodeId }) => nodeId)
        .filter((node) => !file.isBanned(node)),
      copies: shards.copies.all.flatMap((_, shard) => this.copiesOf(shard)),
      orphans: file.orphans,
    }
  }

  private copiesOf(shard: number): readonly CopyStatus[] {
    const { shards } = this.deps
    const { current, view } = shards.copies.of(shard)
    const {
      appliedTerm: term,
      appliedIndex: index,
      members = { voters: [], learners: [] },
    } = current
    const knownTerm = Math.max(
      term,
      shards.view(shard)?.term ?? 0,
      shards.leaderOf(shard)?.term ?? 0,
    )
    const common = { shard, knownTerm, holdsLease: shards.holdsLease(shard) }
    const applied: CopyStatus = { kind: view ? 'view' : 'applied', term, index, members, ...common }
    const log = shards.groups.logOf(shard)
    return log === undefined
      ? [applied]
      : [applied, { kind: 'log', members: log.members, ...log.end, ...common }]
  }

  private read({ shard, kind }: Pick<CopyStatus, 'shard' | 'kind'>): {
    state: Uint8Array
    hashes: readonly number[]
  } {
    const { copies, groups } = this.deps.shards
    if (kind === 'log')
      return { state: encodeSnapshot(stateAtEnd(shard, groups.logOf(shard))), hashes: [] }
    const { view, full } = copies.of(shard)
    if ((kind === 'view') !== (view !== undefined)) throw interrupted()
    if (view === undefined) return { state: encodeSnapshot(full.state), hashes: [] }
    const part = emptyState()
    for (const topic of view.topics.values()) putTopic(part, topic)
    return { state: encodeSnapshot(part), hashes: [...view.hashes()] }
  }

  private async prepare(run: string, lost: readonly NodeId[]): Promise<object> {
    await this.durably(this.deps.file.banAndSuspend(lost))
    this.run = run
    this.deps.ports.log.warn(
      'a recovery has banned lost brokers and suspended garbage collection',
      { lost },
    )
    return {}
  }

  private async durably(write: Promise<void>): Promise<void> {
    try {
      await write
    } catch (cause) {
      const { options, calls } = this.deps
      calls.throwIfStopped()
      const message = `${options.displayName} cannot store its part of the recovery`
      if (isDiskFullError(cause)) throw new EastGuardError('STORAGE_FULL', message, { cause })
      // The write may have taken effect, which only a restart can tell.
      this.deps.onDiskFailed(cause as Error)
      throw new EastGuardError('DISK_FAILED', message, { cause })
    }
  }
}
