// Gathers the survivors' metadata and segments, and works out every change of a recovery.

import { assert } from '../../base/assert.ts'
import { appendTo } from '../../base/collections/maps.ts'
import { forEachConcurrently } from '../../base/concurrently.ts'
import { nextTurn } from '../../base/timing.ts'
import type { CommandOf } from '../../core/metadata/commands.ts'
import { rangeByNumber } from '../../core/metadata/lookup.ts'
import { emptyState, putTopic } from '../../core/metadata/machine.ts'
import { withoutDeadlines } from '../../core/metadata/pending-removals.ts'
import { recreateAssignments, withLaterEpochs } from '../../core/metadata/recovery/assignments.ts'
import { recoverTopic } from '../../core/metadata/recovery/commands.ts'
import { type CopyEnd, sealBeforeGap, type UnprovenEnd } from '../../core/metadata/recovery/gaps.ts'
import { lossesOf } from '../../core/metadata/recovery/losses.ts'
import {
  addView,
  type Contact,
  completeAsOf,
  type ShardPlan,
} from '../../core/metadata/recovery/shard-plan.ts'
import {
  type HeldSegment,
  isUnlisted,
  orphansOf,
  planTopic,
  reserveNumbers,
  type TopicFacts,
} from '../../core/metadata/recovery/topic-plan.ts'
import { decodeSnapshot } from '../../core/metadata/snapshot.ts'
import { lastSegment } from '../../core/metadata/topic.ts'
import type { MetadataState, Range, Topic } from '../../core/metadata/types.ts'
import type { LostOffsets, RecoveryReport } from '../../model/cluster/recovery.ts'
import {
  CLUSTER_SHARD,
  newTopicId,
  shardOfName,
  TOPIC_ID_RANDOM_BYTES,
} from '../../model/cluster/shards.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { GENERATION_BASE, keyText } from '../../model/segment/key.ts'
import { ASSIGNMENTS_TOPIC, OFFSETS_TOPIC } from '../../model/topic/system-topics.ts'
import type { Census } from './census.ts'
import type { Dependencies } from './dependencies.ts'
import {
  callInParts,
  END_COPY,
  EXTENT,
  HOLDINGS,
  LAST_CONTACT,
  MEASURE_COPY,
  READ_COPY,
} from './methods.ts'
import { SURVIVOR_CALL_MS, SURVIVOR_READ_SEGMENT_MS } from './timings.ts'

const REPORTED_LOSSES_MAX = 10_000
const CONCURRENT_TOPICS = 8

export interface LoadedShard extends ShardPlan {
  readonly state: MetadataState
  readonly completeAsOfMs: number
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

/** A preview changes nothing. The final plan fences the open segments that it seals. */
type Purpose = 'preview' | 'final'

export async function planRecovery(
  deps: Dependencies,
  census: Census,
  purpose: Purpose,
): Promise<RecoveryPlan> {
  const shards = await loadShards(deps, census)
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
  const common = {
    survivors: census.survivors,
    serverOf: census.serverOf,
    nowMs: deps.wallClocks.latest(),
  }
  for (const { state, hasQuorum, completeAsOfMs } of shards) {
    await forEachConcurrently([...state.topics.values()], CONCURRENT_TOPICS, async (topic) => {
      const held = holdings.get(topic.topicId) ?? []
      holdings.delete(topic.topicId)
      const facts = { topic, held, hasQuorum, completeAsOfMs, ...common }
      const { command, recovered } = await recover(deps, facts, purpose)
      if (hasQuorum && recovered !== topic) commands.push(command)
      putTopic(state, reserveNumbers(hasQuorum ? recovered : withoutDeadlines(recovered), held))
      if (topic.name !== ASSIGNMENTS_TOPIC) orphaned.push(orphansOf(facts, recovered))
    })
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
    shards: restarts.map(({ shard, source, state, completeAsOfMs }) => ({
      shard,
      source,
      completeAsOfMs,
      topics: state.topics.size,
    })),
    losses: reportedLosses(losses),
    omittedLosses: Math.max(0, losses.length - REPORTED_LOSSES_MAX),
    orphanedSegments: listed.size + orphans.length,
  }
  return { restarts, commands, orphans, report }
}

/** Every partition of a restarted shard has a gap, so the other losses come first when room is short. */
function reportedLosses(losses: readonly LostOffsets[]): readonly LostOffsets[] {
  const rank = ({ isStateLost, isExact }: LostOffsets): number =>
    isStateLost ? 0 : isExact ? 1 : 2
  const kept = new Set(losses.toSorted((a, b) => rank(a) - rank(b)).slice(0, REPORTED_LOSSES_MAX))
  return losses.filter((loss) => kept.has(loss))
}

async function loadShards(deps: Dependencies, census: Census): Promise<LoadedShard[]> {
  const contacts = await loadContacts(deps, census)
  const shards: LoadedShard[] = []
  for (const plan of census.shards) {
    const state = await loadState(deps, plan)
    const foundedAtMs = (shards[CLUSTER_SHARD]?.state ?? state).cluster?.foundedAtMs ?? 0
    shards.push({ state, completeAsOfMs: completeAsOf(plan, contacts, foundedAtMs), ...plan })
  }
  return shards
}

async function loadState({ calls }: Dependencies, plan: ShardPlan): Promise<MetadataState> {
  const base = plan.base && (await callInParts(calls, plan.base.node, READ_COPY, plan.base))
  const state = base === undefined ? emptyState() : decodeSnapshot(base.state)
  for (const copy of plan.views) {
    const view = await callInParts(calls, copy.node, READ_COPY, copy)
    addView(state, new Set(view.hashes), decodeSnapshot(view.state).topics.values())
  }
  return state
}

async function loadContacts({ calls }: Dependencies, census: Census): Promise<readonly Contact[]> {
  const contacts: Contact[] = []
  for (const node of census.survivors) {
    const contact = await calls.call(node, LAST_CONTACT, {}, SURVIVOR_CALL_MS)
    if (contact !== undefined) contacts.push(contact)
  }
  return contacts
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

async function recover(
  deps: Dependencies,
  facts: TopicFacts,
  purpose: Purpose,
): Promise<{ command: CommandOf<'RecoverTopic'>; recovered: Topic }> {
  const { topic, held, hasQuorum, nowMs: timeMs } = facts
  for (const copy of hasQuorum ? [] : held) {
    if (!isUnlisted(topic, copy)) continue
    // Only its entries tell which partitions an unknown range has.
    const request = { key: copy.key, isWhole: copy.key.range >= topic.nextRange }
    copy.extent = await deps.calls.call(copy.node, EXTENT, request, SURVIVOR_CALL_MS)
  }
  const plan = planTopic(facts)
  const isAssignments = topic.name === ASSIGNMENTS_TOPIC
  const open = [...plan.open]
  let sealed = topic
  for (const unproven of plan.unproven) {
    const best = isAssignments ? undefined : await bestCopy(deps, topic, unproven, purpose)
    if (best === undefined) open.push(unproven.ifLost)
    else sealed = sealBeforeGap(sealed, { ...unproven, holder: best.holder }, best.end, timeMs)
  }
  const { topicId } = topic
  const losses = { kind: 'RecoverTopic', topicId, timeMs, sealed: plan.sealed, open } as const
  const command = isAssignments ? withLaterEpochs(losses) : losses
  const { result, topic: recovered = sealed } = recoverTopic(sealed, command)
  assert(result.ok, 'a recovery applies to the topic that it was planned for')
  return { command, recovered }
}

/** The copy with the most readable entries. Only a read shows damage, and the seal truncates all copies. */
async function bestCopy(
  deps: Dependencies,
  topic: Topic,
  unproven: UnprovenEnd,
  purpose: Purpose,
): Promise<{ holder: NodeId; end: CopyEnd } | undefined> {
  const { longest, spares } = unproven
  let best: { holder: NodeId; end: CopyEnd } | undefined
  for (const copy of [{ node: unproven.holder, end: longest }, ...spares]) {
    // If no longest copy is usable, the segment is lost, which leaves all copies to be exported.
    const toBeat = best?.end.endEntry ?? longest - 1
    if (copy.end <= toBeat) break
    const holder = copy.node
    const end = await endOfCopy(deps, topic, { ...unproven, holder }, purpose)
    if (end !== undefined && end.endEntry > (best?.end.endEntry ?? -1)) best = { holder, end }
  }
  return best
}

function endOfCopy(
  { calls }: Dependencies,
  topic: Topic,
  { holder, gap, ifLost }: UnprovenEnd,
  purpose: Purpose,
): Promise<CopyEnd | undefined> {
  const range = rangeByNumber(topic, ifLost.range) as Range
  const { segment, firstOffsets, token } = lastSegment(range)
  const key = { topicId: topic.topicId, range: range.range, segment }
  const copy = { key, topic, firstPartition: range.firstPartition, firstOffsets, token }
  return purpose === 'preview'
    ? calls.call(holder, MEASURE_COPY, copy, SURVIVOR_READ_SEGMENT_MS)
    : calls.call(holder, END_COPY, { copy, gap }, SURVIVOR_READ_SEGMENT_MS)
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
