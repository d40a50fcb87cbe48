// Surveys the cluster in two rounds. The shard leaders name the voters and replica sets. Each broker
// then applies the metadata that the leaders saw, and names the copies that it lacks.

import { Truncated } from '../../base/cursor.ts'
import { EastGuardError } from '../../base/errors.ts'
import { withFaults } from '../../core/margin/reach.ts'
import type { StoredSet } from '../../core/margin/shortfalls.ts'
import type { Survey, SurveyedBroker } from '../../core/margin/survey.ts'
import { serverOf } from '../../core/metadata/servers.ts'
import { isCounted } from '../../core/metadata/voters.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import type { NodeId } from '../../model/ids.ts'
import { PEER_REPORT_TIMEOUT_MS } from '../common/timings.ts'
import { CHECK_FAULTS } from '../degradation/fault-monitor.ts'
import type { VoterPlacement } from '../metadata/types.ts'
import { livenessOf } from '../monitoring/describe-cluster.ts'
import { SAMPLE } from '../monitoring/reports.ts'
import type { PeerMethod } from '../rpc/method.ts'
import type { Uses } from '../rpc/service-parts.ts'
import { COPIES, LED_BYTES, LED_SHARDS } from './local-reports.ts'

interface Dependencies extends Uses<'options' | 'metadata' | 'calls'> {
  readonly placement: VoterPlacement
}

export class Surveyor {
  private readonly deps: Dependencies
  readonly survey: () => Promise<Survey> = shared(() => this.gather())
  private readonly ledBytes = shared(() => this.ask(this.alive, LED_BYTES, {}))
  private readonly checkFaults = shared(() => this.ask(this.alive, CHECK_FAULTS, {}))

  constructor(deps: Dependencies) {
    this.deps = deps
  }

  /** Also has each broker test its disk and its links. */
  async surveyWithFaults(): Promise<Survey> {
    const [survey, reports] = await Promise.all([this.survey(), this.checkFaults()])
    return withFaults(survey, reports)
  }

  /** Leaves out the shards whose leader does not answer. */
  async storedSets(): Promise<readonly StoredSet[]> {
    const sets = [...(await this.ledBytes()).values()].flat()
    const { nodes } = this.deps.metadata.state
    return sets.map(({ replicas, replicationFactor, bytes }) => {
      const servers = [...new Set(replicas.map((node) => serverOf(nodes, node)))]
      return { servers, replicationFactor, bytes }
    })
  }

  /** The brokers that answer. Gossip takes seconds to notice a dead one. */
  async responders(): Promise<ReadonlySet<NodeId>> {
    return new Set((await this.ask(this.alive, SAMPLE, null)).keys())
  }

  private get alive(): ReadonlySet<NodeId> {
    return livenessOf(this.deps.options, this.deps.metadata.state).alive
  }

  private async gather(): Promise<Survey> {
    const { metadata, placement } = this.deps
    const isCurrent = await ifAnswered(placement.reach(CLUSTER_SHARD).then(() => true))
    const led = await this.ask(this.alive, LED_SHARDS, isCurrent ? metadata.state.appliedIndex : 0)
    const leaders = [...led.values()].filter(({ shards }) => shards.length > 0)
    const reported = leaders.flatMap(({ shards }) => shards).sort((a, b) => a.index - b.index)
    const latest = new Map(reported.map((report) => [report.shard, report]))
    if (!isCurrent) latest.delete(CLUSTER_SHARD)
    const shards = [...latest.values()]
    const copies = await this.ask(led.keys(), COPIES, shards)
    const brokers = new Map<NodeId, SurveyedBroker>()
    for (const [node, record] of metadata.state.nodes) {
      brokers.set(node, {
        server: record.server?.id,
        zone: record.profile?.zone ?? '',
        role: record.role,
        isCounted: isCounted(record),
        isPlanned: leaders.every(({ ring }) => ring.includes(node)),
        // Without its profile, a broker would seem to outlast every zone.
        copies: record.profile && copies.get(node),
      })
    }
    const { voters, perZone } = placement.outlook()
    return {
      brokers,
      voters,
      perZone,
      shards,
      silentShards: metadata.shardCount - shards.length,
      sets: leaders.flatMap(({ sets }) => sets),
    }
  }

  private async ask<Q, R>(
    nodes: Iterable<NodeId>,
    method: PeerMethod<Q, R>,
    request: Q,
  ): Promise<ReadonlyMap<NodeId, R>> {
    const answers = new Map<NodeId, R>()
    const calls = Array.from(nodes, async (node) => {
      const answer = await ifAnswered(
        this.deps.calls.call(node, method, request, PEER_REPORT_TIMEOUT_MS),
      )
      if (answer !== undefined) answers.set(node, answer)
    })
    await Promise.all(calls)
    return answers
  }
}

/** Runs one `work` at a time. Callers share the next, so none gets facts older than its call. */
function shared<T>(work: () => Promise<T>): () => Promise<T> {
  let running: Promise<unknown> = Promise.resolve()
  let next: Promise<T> | undefined
  return () => {
    if (next !== undefined) return next
    next = running.then(() => {
      next = undefined
      return work()
    })
    running = Promise.allSettled([next])
    return next
  }
}

async function ifAnswered<T>(call: Promise<T>): Promise<T | undefined> {
  try {
    return await call
  } catch (error) {
    if (error instanceof EastGuardError || error instanceof Truncated) return undefined
    throw error
  }
}
