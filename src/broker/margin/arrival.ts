// Keeps this broker's profile in shard 0, and finds out when the broker has caught up. It then stays
// caught up for this boot: a health probe that failed whenever a peer failed would take all brokers
// out of service.
//
// A broker is new until it has caught up once. The profile records that, so a restart cannot skip it.

import { getOrAdd } from '../../base/collections/maps.ts'
import { Truncated } from '../../base/cursor.ts'
import { EastGuardError } from '../../base/errors.ts'
import { PeriodicTask } from '../../base/periodic-task.ts'
import * as s from '../../base/schema.ts'
import { catchUpObstacle } from '../../core/margin/catch-up.ts'
import { isLive } from '../../core/margin/survey.ts'
import type { NodeRecord } from '../../core/metadata/types.ts'
import { isCounted } from '../../core/metadata/voters.ts'
import { NODE_ID } from '../../model/id-bytes.ts'
import type { NodeId } from '../../model/ids.ts'
import type { VoterPlacement } from '../metadata/types.ts'
import type { ClusterState } from '../monitoring/cluster-state.ts'
import { livenessOf } from '../monitoring/describe-cluster.ts'
import type { CoordinatorClient } from '../range/types.ts'
import { REPAIRS_STALLED_MS } from '../repair/timings.ts'
import type { Uses } from '../rpc/service-parts.ts'
import type { Surveyor } from './surveyor.ts'
import { ARRIVAL_ANSWER_MS, ARRIVAL_CHECK_MS, ARRIVAL_NO_ROOM_MS } from './timings.ts'

/** Served by the leader of shard 0, so that brokers that start together share its surveys. */
const PROGRESS = {
  name: 'margin.progress',
  request: s.struct({ isNew: s.bool, ignoresSilence: s.bool }),
  response: s.struct({ obstacle: s.optional(s.text), live: s.list(NODE_ID) }),
}

interface Dependencies extends Uses<'scope' | 'options' | 'ports' | 'metadata' | 'calls'> {
  readonly placement: VoterPlacement
  readonly surveyor: Surveyor
  readonly control: Pick<CoordinatorClient, 'moves'>
  readonly schedules: { readonly loading: number }
  cluster(): ClusterState
}

export class Arrival {
  /** Why this broker has not caught up; undefined once it has. */
  obstacle: string | undefined = 'the broker has just started'
  private readonly deps: Dependencies
  /** The brokers that have run beside this one, which it therefore does not replace. */
  private readonly contemporaries = new Set<NodeId>()
  private readonly startedMs: number
  /** By the broker that asks, since when every remaining copy has been waiting for disk space. */
  private readonly noRoomSinceMs = new Map<NodeId, number>()

  constructor(deps: Dependencies) {
    this.deps = deps
    this.startedMs = deps.ports.clock.monotonic()
    deps.calls.register(PROGRESS, async ({ isNew, ignoresSilence }, { from }) => {
      const survey = await deps.surveyor.survey()
      const live = [...survey.brokers.keys()].filter((node) => isLive(survey, node))
      const silentShards = ignoresSilence ? 0 : survey.silentShards
      const open = survey.sets.filter(({ minInsyncReplicas }) => minInsyncReplicas > 0)
      const sets = this.hasWaitedForRoom(from) ? open : survey.sets
      const obstacle = catchUpObstacle({ ...survey, silentShards, sets }, from, isNew)
      if (obstacle === undefined) this.noRoomSinceMs.delete(from)
      return { obstacle, live }
    })
    const schedule = { intervalMs: ARRIVAL_CHECK_MS, aligned: true }
    new PeriodicTask(deps.scope, schedule, () => this.check()).runWithin(0)
  }

  private get record(): NodeRecord | undefined {
    return this.deps.metadata.state.nodes.get(this.deps.options.nodeId)
  }

  private get isNew(): boolean {
    return this.obstacle !== undefined && this.record?.profile?.hasCaughtUp !== true
  }

  /**
   * Whether a restarted broker stops waiting for unavailable shards. A shard may have lost its
   * quorum for good, which must not keep the broker out of service.
   */
  private get hasWaitedForShards(): boolean {
    return this.deps.ports.clock.monotonic() - this.startedMs >= REPAIRS_STALLED_MS
  }

  /** Copies for which no disk has room must not keep a broker out of service. */
  private hasWaitedForRoom(node: NodeId): boolean {
    const { bytesLeft, bytesWithoutRoom } = this.deps.control.moves.progress()
    if (bytesWithoutRoom === 0 || bytesWithoutRoom < bytesLeft) {
      this.noRoomSinceMs.clear()
      return false
    }
    const nowMs = this.deps.ports.clock.monotonic()
    return nowMs - getOrAdd(this.noRoomSinceMs, node, () => nowMs) >= ARRIVAL_NO_ROOM_MS
  }

  private async check(): Promise<void> {
    try {
      await this.recordProfile()
      if (this.obstacle !== undefined) {
        this.obstacle = (await this.askLeader()) ?? this.loadingSchedules()
        if (this.obstacle === undefined) this.deps.ports.log.debug('this broker has caught up')
        await this.recordProfile()
      }
    } catch (error) {
      if (!(error instanceof EastGuardError || error instanceof Truncated)) throw error
      if (this.obstacle !== undefined) this.obstacle = error.message
    }
  }

  private async recordProfile(): Promise<void> {
    const { options, metadata, placement, ports } = this.deps
    const { record } = this
    if (record === undefined) return
    const { nodeId, displayName: name, rackLabel: zone } = options
    const profile = { name, zone, voters: placement.configuredVoters, hasCaughtUp: !this.isNew }
    const replaces = this.predecessor()
    const fields = Object.keys(profile) as (keyof typeof profile)[]
    const isRecorded = fields.every((field) => profile[field] === record.profile?.[field])
    if (isRecorded && record.replacedBy === undefined && replaces === undefined) return
    const { ok } = await metadata.propose({
      kind: 'SetNodeProfile',
      nodeId,
      profile,
      ...(replaces && { replaces }),
    })
    if (ok && replaces !== undefined)
      ports.log.info('this broker takes the place of a departed one of the same name', { replaces })
  }

  /** The latest broker of this name that registered earlier and has been down ever since. */
  private predecessor(): NodeId | undefined {
    if (!this.isNew || this.contemporaries.size === 0) return undefined
    const { options, metadata } = this.deps
    const { alive } = livenessOf(options, metadata.state)
    let found: NodeId | undefined
    for (const [node, record] of metadata.state.nodes) {
      if (node === options.nodeId) break
      if (record.replacedBy === options.nodeId) return undefined
      if (alive.has(node) || this.contemporaries.has(node)) continue
      if (isCounted(record) && record.profile?.name === options.displayName) found = node
    }
    return found
  }

  private async askLeader(): Promise<string | undefined> {
    const { placement, calls } = this.deps
    const leader = placement.registryLeader()
    const { isNew } = this
    const ignoresSilence = !isNew && this.hasWaitedForShards
    if (leader === undefined) return 'metadata shard 0 has no leader'
    const { obstacle, live } = await calls.call(
      leader,
      PROGRESS,
      { isNew, ignoresSilence },
      ARRIVAL_ANSWER_MS,
    )
    for (const node of live) this.contemporaries.add(node)
    return obstacle === undefined ? undefined : [obstacle, ...this.degradations()].join('; ')
  }

  /** A rolling restart must leave a replica that can deliver. One that cannot load does not stop it. */
  private loadingSchedules(): string | undefined {
    const { loading } = this.deps.schedules
    if (loading === 0 || this.hasWaitedForShards) return undefined
    return `it is still loading the scheduled records of ${loading} ${loading === 1 ? 'topic' : 'topics'}`
  }

  /**
   * Describes the degraded brokers. They get no replicas of open segments, which may be why this
   * broker has not caught up.
   */
  private degradations(): readonly string[] {
    const { degraded, brokers } = this.deps.cluster()
    return brokers.flatMap(({ nodeId, nodeNumber }) =>
      degraded.has(nodeId) ? `broker ${nodeNumber} is degraded: ${degraded.get(nodeId)}` : [],
    )
  }
}
