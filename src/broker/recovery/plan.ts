// Gathers the survivors' metadata and segments, and works out every change of a recovery.

import { assert } from '../../base/assert.ts'
import { appendTo } from '../../base/collections/maps.ts'
import { nextTurn } from '../../base/timing.ts'
import type { CommandOf } from '../../core/metadata/commands.ts'
import { emptyState, putTopic } from '../../core/metadata/machine.ts'
import { recreateAssignments, withLaterEpochs } from '../../core/metadata/recovery/assignments.ts'
import { recoverTopic } from '../../core/metadata/recovery/commands.ts'
import { lossesOf } from '../../core/metadata/recovery/losses.ts'
import { addView, type ShardPlan } from '../../core/metadata/recovery/shard-plan.ts'
import {
  type HeldSegment,
  isUnlisted,
  orphansOf,
  planTopic,
  reserveNumbers,
  type TopicFacts,
} from '../../core/metadata/recovery/topic-plan.ts'
import { decodeSnapshot } from '../../core/metadata/snapshot.ts'
import type { MetadataState, Topic } from '../../core/metadata/types.ts'
import type { RecoveryReport } from '../../model/cluster/recovery.ts'
import {
  hashOfTopic,
  newTopicId,
  shardOfName,
  TOPIC_ID_RANDOM_BYTES,
} from '../../model/cluster/shards.ts'
import type { TopicId } from '../../model/ids.ts'
import { GENERATION_BASE, keyText } from '../../model/segment/key.ts'
import { ASSIGNMENTS_TOPIC, OFFSETS_TOPIC } from '../../model/topic/system-topics.ts'
import type { Census } from './census.ts'
import type { Dependencies } from './dependencies.ts'
import { CALL_MS, callInParts, EXTENT, HOLDINGS, READ_COPY } from './methods.ts'

const REPORTED_LOSSES_MAX = 10_000

export interface LoadedShard extends ShardPlan {
  readonly state: MetadataState
  /** The name hashes that came from views. */
  readonly viewed: ReadonlySet<number>
}

export interface RecoveryPlan {
  /** The shards without a quorum, with their recovered topics. */
  readonly restarts: readonly LoadedShard[]
  /** For the topics of the other shards. */
  readonly commands: readonly CommandOf<'RecoverTopic'>[]
  /** The longest copy of each orphaned segment that no survivor has listed yet. */
  readonly orphans: readonly HeldSegment[]
  readonly report: RecoveryReport
}

/** Changes nothing in the cluster. */
export async function planRecovery(deps: Dependencies, census: Census): Promise<RecoveryPlan> {
  const shards: LoadedShard[] = []
  for (const plan of census.shards) shards.push(await loadShard(deps, plan))
  ensureAssignments(deps, shards)
  // After the metadata, so that every segment that it lists as sealed has all its entries.
  const holdings = await loadHoldings(deps, census)
  for (const [topicId, held] of holdings) {
    const shard = shards[deps.metadata.shardOf(topicId)] as LoadedShard
    if (shard.source === 'current' && isBehind(shard, topicId, held))
      shards[shard.shard] = { ...shard, source: 'outdated' }
  }
  const commands: CommandOf<'RecoverTopic'>[] = []
  const orphaned: (readonly HeldSegment[])[] = []
  for (const shard of shards) {
    for (const topic of shard.state.topics.values()) {
      const held = holdings.get(topic.topicId) ?? []
      holdings.delete(topic.topicId)
      const facts = { topic, held, survivors: census.survivors, metadata: ageOf(shard, topic) }
      const command = await commandFor(deps, facts)
      const { result, topic: recovered = topic } = recoverTopic(topic, command)
      assert(result.ok, 'a recovery applies to the topic that it was planned for')
      if (shard.hasQuorum && recovered !== topic) commands.push(command)
      putTopic(shard.state, reserveNumbers(recovered, held))
      if (topic.name !== ASSIGNMENTS_TOPIC) orphaned.push(orphansOf(facts, recovered))
    }
    await nextTurn(deps.ports.clock)
  }
  for (const [topicId, held] of holdings) {
    if (shards[deps.metadata.shardOf(topicId)]?.hasQuorum === false) orphaned.push(held)
  }
  const listed = new Set(
    [...census.surveys.values()].flatMap((survey) => survey.orphans.map(keyText)),
  )
  const orphans = longestCopies(orphaned.flat()).filter(({ key }) => !listed.has(keyText(key)))
  const restarts = shards.filter(({ hasQuorum }) => !hasQuorum)
  const losses = shards
    .flatMap(({ state }) => [...state.topics.values()])
    .filter(({ name }) => name !== ASSIGNMENTS_TOPIC)
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .flatMap(lossesOf)
  const report = {
    isNeeded: restarts.length + commands.length > 0,
    brokers: census.named,
    shards: restarts.map(({ shard, source, state }) => ({
      shard,
      source,
      topics: state.topics.size,
    })),
    losses: losses.slice(0, REPORTED_LOSSES_MAX),
    omittedLosses: Math.max(0, losses.length - REPORTED_LOSSES_MAX),
    orphanedSegments: listed.size + orphans.length,
  }
  return { restarts, commands, orphans, report }
}

async function loadShard({ calls }: Dependencies, plan: ShardPlan): Promise<LoadedShard> {
  const base = plan.base && (await callInParts(calls, plan.base.node, READ_COPY, plan.base))
  const state = base === undefined ? emptyState() : decodeSnapshot(base.state)
  const viewed = new Set<number>()
  for (const copy of plan.views) {
    const view = await callInParts(calls, copy.node, READ_COPY, copy)
    addView(state, new Set(view.hashes), decodeSnapshot(view.state).topics.values())
    for (const hash of view.hashes) viewed.add(hash)
  }
  return { state, viewed, ...plan }
}

function ensureAssignments({ ports }: Dependencies, shards: readonly LoadedShard[]): void {
  const shardOf = (name: string): LoadedShard =>
    shards[shardOfName(name, shards.length)] as LoadedShard
  const offsets = shardOf(OFFSETS_TOPIC).state.topicsByName.get(OFFSETS_TOPIC)
  const { hasQuorum, state } = shardOf(ASSIGNMENTS_TOPIC)
  if (hasQuorum || offsets === undefined || state.topicsByName.has(ASSIGNMENTS_TOPIC)) return
  recreateAssignments(
    state,
    offsets,
    newTopicId(ASSIGNMENTS_TOPIC, ports.random.bytes(TOPIC_ID_RANDOM_BYTES)),
  )
}

async function loadHoldings(
  { calls }: Dependencies,
  { survivors }: Census,
): Promise<Map<TopicId, HeldSegment[]>> {
  const byTopic = new Map<TopicId, HeldSegment[]>()
  for (const node of survivors) {
    for (const holding of await callInParts(calls, node, HOLDINGS, {})) {
      appendTo(byTopic, holding.key.topicId, { node, ...holding })
    }
  }
  return byTopic
}

/** Whether another survivor has written to a segment that the shard's copy has never heard of. */
function isBehind(
  { state, base }: LoadedShard,
  topicId: TopicId,
  held: readonly HeldSegment[],
): boolean {
  const topic = state.topics.get(topicId)
  return (
    topic !== undefined &&
    held.some(
      (copy) =>
        copy.node !== base?.node &&
        copy.end > 0 &&
        copy.key.segment < GENERATION_BASE &&
        isUnlisted(topic, copy),
    )
  )
}

function ageOf(
  { hasQuorum, source, viewed }: LoadedShard,
  { topicId, name }: Topic,
): TopicFacts['metadata'] {
  if (hasQuorum) return 'complete'
  if (name === ASSIGNMENTS_TOPIC) return 'outdated'
  return source === 'current' || viewed.has(hashOfTopic(topicId)) ? 'recent' : 'outdated'
}

async function commandFor(
  { calls, wallClocks }: Dependencies,
  facts: TopicFacts,
): Promise<CommandOf<'RecoverTopic'>> {
  const { topic, held, metadata } = facts
  for (const copy of metadata === 'complete' ? [] : held) {
    if (!isUnlisted(topic, copy)) continue
    // Only its entries tell which partitions an unknown range has.
    const request = { key: copy.key, isWhole: copy.key.range >= topic.nextRange }
    copy.extent = await calls.call(copy.node, EXTENT, request, CALL_MS)
  }
  const command: CommandOf<'RecoverTopic'> = {
    kind: 'RecoverTopic',
    topicId: topic.topicId,
    timeMs: wallClocks.latest(),
    ...planTopic(facts),
  }
  return topic.name === ASSIGNMENTS_TOPIC ? withLaterEpochs(command) : command
}

function longestCopies(copies: readonly HeldSegment[]): readonly HeldSegment[] {
  const sorted = copies
    .filter(({ end }) => end > 0)
    .sort(
      (a, b) =>
        a.key.segment - b.key.segment || a.end - b.end || Number(b.isDamaged) - Number(a.isDamaged),
    )
  return [...new Map(sorted.map((copy) => [keyText(copy.key), copy])).values()]
}
