// Runs one compaction plan: reserves generation numbers, writes the compacted segments (the
// outputs), and commits the metadata change that replaces the input segments with them.

import { EastGuardError } from '../../base/errors.ts'
import type { Scope } from '../../base/scope.ts'
import { runStepsYielding } from '../../base/steps.ts'
import type { CompactedSegment, Replacement } from '../../core/metadata/commands.ts'
import {
  checkpointOf,
  departedReplica,
  firstDirtyOffset,
  replicasNeeded,
} from '../../core/metadata/compaction.ts'
import { type SegmentOfPartition, segmentsOf } from '../../core/metadata/lookup.ts'
import { policyInEffect } from '../../core/metadata/pending-removals.ts'
import { serverOf } from '../../core/metadata/servers.ts'
import type { Range, Topic } from '../../core/metadata/types.ts'
import { placeBatch } from '../../model/batch/header.ts'
import { holeBatch } from '../../model/batch/hole.ts'
import { isRun, runEndOffset } from '../../model/batch/run.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { storageNumber } from '../../model/segment/key.ts'
import { isLost, OFFSET_GAP } from '../../model/segment/lost.ts'
import { type CleanerCheckpoint, partitionsOf } from '../../model/topic/compaction.ts'
import { isCompacted } from '../../model/topic/policy.ts'
import { entriesBytes } from '../../wire/data/entries.ts'
import type { BackgroundBudget } from '../common/background-budget.ts'
import type { FilterRequest, FilterResponse, FilterState } from '../common/filter-messages.ts'
import type { TransactionOutcomes } from '../forwarding/transaction-outcomes.ts'
import type { MemoryBudget } from '../memory/budget.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { CoordinatorClient } from '../range/types.ts'
import { committedEntries, endOf, hasTransactions } from '../read/committed.ts'
import type { OffloadedReads } from '../read/offloaded.ts'
import type { Uses } from '../rpc/service-parts.ts'
import type { ChunkBuffer } from './chunk-buffer.ts'
import { type FilterWorker, PartitionCleaner } from './cleaner.ts'
import type { OnDemandWorker } from './on-demand-worker.ts'
import { OutputWriter } from './output.ts'
import {
  firstFrom,
  hasTombstoneDeadline,
  inputsOf,
  outputCount,
  outputReplicasOf,
  type Plan,
  type RangePlan,
  tombstoneHorizon,
  totalBytes,
} from './plan.ts'
import type { CompactionReplica } from './replica.ts'
import { missingOffset, SealedReads } from './sealed-reads.ts'

const BATCH_BYTES = 64 * 1024

export interface JobDeps extends Uses<'ports' | 'wallClocks' | 'metadata' | 'runtimes' | 'calls'> {
  readonly control: Pick<CoordinatorClient, 'degradedBrokers'>
  readonly outcomes: TransactionOutcomes
  readonly offloaded: OffloadedReads
  readonly scope: Scope
  readonly budget: BackgroundBudget
  readonly replica: CompactionReplica
  readonly worker: OnDemandWorker<FilterRequest, FilterResponse>
  readonly buffer: ChunkBuffer
  readonly memoryBytes: number
  readonly memory: MemoryBudget
}

type Chain = readonly SegmentOfPartition[]

/** An output that is being written. */
interface Target {
  readonly fields: { segment: number; generation: number; firstOffsets: number[] }
  readonly belowSegment: number
  readonly writer: OutputWriter
  readonly isFirst: boolean
  openedAtMs: number | undefined
}

interface Rewrite {
  readonly range: Range
  readonly targets: readonly Target[]
  readonly replacement: Replacement & { readonly outputs: CompactedSegment[] }
}

export class Job {
  readonly plan: Plan
  readonly bytesTotal: number
  bytesRead = 0
  bytesWritten = 0
  private readonly deps: JobDeps
  private readonly cleaned = new Map<number, FilterState>()
  private readonly inputs: SealedReads
  /** The degraded brokers when the job began, without draining ones. */
  private readonly degraded: readonly NodeId[]
  /** The outputs' replicas that were not draining when the job began. */
  private readonly members: readonly NodeId[]
  private generation = 0
  private nextOutput = 0

  constructor(deps: JobDeps, plan: Plan) {
    this.deps = deps
    this.plan = plan
    this.inputs = new SealedReads(deps)
    this.degraded = [...deps.control.degradedBrokers().keys()].filter((node) => this.isMember(node))
    const replicas = new Set(plan.ranges.flatMap(({ range }) => this.replicasOf(range)))
    this.members = [...replicas].filter((node) => this.isMember(node))
    const inputs = inputsOf(plan)
    // Segments that were never compacted are read twice: to map their keys, and to copy their
    // records.
    this.bytesTotal = totalBytes([
      ...inputs,
      ...inputs.filter((segment) => segment.generation === undefined),
    ])
  }

  /** After a failure, the caller aborts the job in the metadata. */
  async run(): Promise<void> {
    const { metadata, wallClocks } = this.deps
    const { plan } = this
    await this.begin()
    const ranges = plan.ranges.toSorted((a, b) => a.range.range - b.range.range)
    const rewrites = ranges.map((rangePlan) => this.prepare(rangePlan))
    await this.deps.worker.use(async (worker) => {
      for (const partition of partitionsOf(plan)) {
        const holders = rewrites.filter(
          ({ range }) => range.firstPartition <= partition && partition < range.endPartition,
        )
        await this.rewrite(partition, holders, worker)
        for (const rewrite of holders) {
          if (rewrite.range.endPartition === partition + 1) await this.finish(rewrite)
        }
      }
    })
    const replacements = rewrites.map(({ replacement }) => replacement)
    await metadata.readBarrier({ topicId: plan.topic.topicId })
    if (departedReplica(this.currentTopic(), replacements) !== undefined) throw replicaLeft()
    const nowMs = wallClocks.latest()
    const result = await metadata.propose({
      kind: 'CommitCompaction',
      topicId: plan.topic.topicId,
      generation: this.generation,
      replacements,
      checkpoints: partitionsOf(plan).map((partition) => this.checkpoint(partition, nowMs)),
      checkReplicas: true,
    })
    if (!result.ok) throw new EastGuardError(result.code, result.message)
  }

  private async begin(): Promise<void> {
    const { plan, deps } = this
    const { topic, firstPartition, endPartition } = plan
    const needed = replicasNeeded(topic, inputsOf(plan))
    if (plan.ranges.some(({ range }) => this.replicasOf(range).length < needed)) {
      throw new EastGuardError('NOT_ENOUGH_REPLICAS', `compaction needs ${needed} live replicas`)
    }
    const result = await deps.metadata.propose({
      kind: 'BeginCompaction',
      topicId: topic.topicId,
      firstPartition,
      endPartition,
      outputs: outputCount(plan),
      owner: deps.calls.nodeId,
    })
    if (!result.ok) throw new EastGuardError(result.code, result.message)
    this.generation = result.answer.generation
    // Another job may have committed since the plan was made.
    const { ranges } = result.answer.topic
    const isCurrent = plan.ranges.every(({ range, inputs }) => {
      const segments = ranges.find((other) => other.range === range.range)?.segments
      return inputs.every(({ digest }, i) => segments?.[i]?.digest === digest)
    })
    if (isCurrent) return
    const message = 'the compaction was given up, because its input segments changed after planning'
    throw new EastGuardError('METADATA_CONFLICT', message)
  }

  private prepare({ range, inputs, outputs }: RangePlan): Rewrite {
    const { topic } = this.plan
    const targets = outputs.map(({ segment, belowSegment }, index) => {
      const generation = this.generation + this.nextOutput++
      const fields = { segment, generation, firstOffsets: [] }
      const key = { topicId: topic.topicId, range: range.range, segment: storageNumber(fields) }
      const writer = new OutputWriter(this.deps.calls, key, this.replicasOf(range))
      return { fields, belowSegment, writer, isFirst: index === 0, openedAtMs: undefined }
    })
    const numbers = inputs.map(({ segment }) => segment)
    return { range, targets, replacement: { range: range.range, inputs: numbers, outputs: [] } }
  }

  /** `holders` are the partition's ranges, oldest first. */
  private async rewrite(
    partition: number,
    holders: readonly Rewrite[],
    worker: FilterWorker,
  ): Promise<void> {
    const targets = holders.flatMap((holder) => holder.targets)
    const last = targets.at(-1)
    if (last === undefined) return
    await this.pause(0)
    const chain = segmentsOf(this.plan.topic, partition)
    const dirtyEnd = firstFrom(chain, last.belowSegment).firstOffset
    const { index } = this.plan
    const held = index && (await runStepsYielding(index.heldBelow(dirtyEnd), this.deps.ports.clock))
    const cleaner = this.cleaner(worker, partition, chain, dirtyEnd, held)
    this.addProgress(await cleaner.mapKeys())
    for (const target of targets) {
      const { fields, belowSegment, writer } = target
      const { firstOffset, segment } = firstFrom(chain, fields.segment)
      fields.firstOffsets.push(firstOffset)
      // Retention reads an output's `openedAtMs` as the time when the previous output was sealed,
      // so the latest time of its partitions is used. For the first output, retention reads it as
      // the time of the oldest record, so the earliest is used.
      const choose = target.isFirst ? Math.min : Math.max
      target.openedAtMs = choose(target.openedAtMs ?? segment.openedAtMs, segment.openedAtMs)
      const next = firstFrom(chain, belowSegment)
      await cleaner.copy(firstOffset, next.firstOffset, next.segment.segment - 1, writer)
    }
    this.cleaned.set(partition, cleaner.state)
  }

  private async finish({ targets, replacement }: Rewrite): Promise<void> {
    for (const { fields, openedAtMs = 0, writer } of targets) {
      const output = { ...fields, openedAtMs, ...(await writer.finish()) }
      replacement.outputs.push(output)
      this.bytesWritten += output.bytes
    }
  }

  private cleaner(
    worker: FilterWorker,
    partition: number,
    chain: Chain,
    dirtyEnd: number,
    keptOffsets: Float64Array | undefined,
  ): PartitionCleaner {
    const { topic } = this.plan
    const { memoryBytes, memory, ports, buffer } = this.deps
    const options = {
      partition,
      memoryBytes,
      decompressedBytesMax: memory.limits.decompressedBytes,
      hashSeed: Math.floor(ports.random.float() * 2 ** 31),
      dirtyFrom: keptOffsets === undefined ? firstDirtyOffset(topic, partition) : dirtyEnd,
      keptOffsets,
      dirtyEnd,
      logStart: topic.logStartOffsets[partition] ?? 0,
      tombstoneHorizon: tombstoneHorizon(this.plan, checkpointOf(topic, partition)),
      batchBytes: Math.min(BATCH_BYTES, topic.policy.maxMessageBytes),
    }
    return new PartitionCleaner(worker, buffer, options, (offset) =>
      this.batches(partition, chain, offset),
    )
  }

  /**
   * The partition's checkpoint after this job. A checkpoint has only one tombstone deadline, so the
   * retention of newer tombstones starts when that deadline has passed.
   */
  private checkpoint(partition: number, nowMs: number): CleanerCheckpoint {
    const before = checkpointOf(this.plan.topic, partition)
    const cleaned = this.cleaned.get(partition)
    if (cleaned === undefined) return before
    const { cleanOffset, keptTombstone } = cleaned
    if (!keptTombstone) return { cleanOffset, tombstoneOffset: 0, tombstoneTimeMs: 0 }
    if (hasTombstoneDeadline(this.plan, before) && tombstoneHorizon(this.plan, before) === 0)
      return { ...before, cleanOffset }
    return { cleanOffset, tombstoneOffset: cleanOffset, tombstoneTimeMs: nowMs }
  }

  private async batches(partition: number, chain: Chain, from: number): Promise<Uint8Array[]> {
    const source = chain.find(({ endOffset = 0 }) => from < endOffset)
    if (source === undefined) throw missingOffset(partition, from)
    const { segment, endOffset = from } = source
    if (isLost(segment)) {
      const hole = holeBatch(Math.min(endOffset - from, OFFSET_GAP))
      placeBatch(hole, from, segment.segment)
      return [hole]
    }
    const at = { partition, offset: from, joinsBatches: true }
    const read = await this.inputs.read(this.plan.topic, source, at)
    await this.pause(entriesBytes(read))
    const entries = read.filter(({ recordCount }) => recordCount > 0)
    let offset = from
    for (const { baseOffset, recordCount, batch } of entries) {
      if (baseOffset > offset) throw missingOffset(partition, offset)
      offset = baseOffset + recordCount
      if (isRun(batch) && runEndOffset(batch) !== offset) throw missingOffset(partition, baseOffset)
    }
    return (await this.withoutAborted(partition, entries)).map(({ batch }) => batch)
  }

  /** Aborted records must not replace a key's value. Outputs hold no markers and no producer ids. */
  private async withoutAborted(
    partition: number,
    entries: readonly Entry[],
  ): Promise<readonly Entry[]> {
    if (!hasTransactions(entries)) return entries
    const runtime = this.deps.runtimes.get(this.plan.topic.topicId)
    if (runtime === undefined) throw new EastGuardError('UNKNOWN_TOPIC', 'the topic was deleted')
    const [from, to] = [(entries[0] as Entry).baseOffset, endOf(entries)]
    const outcomes = await this.deps.outcomes.find({ runtime, partition }, from, to)
    const committed = committedEntries(entries, outcomes)
    if (endOf(committed) === to) return committed
    throw new EastGuardError(
      'NOT_READY',
      `partition ${partition} has an open transaction, which must end before its records are compacted`,
    )
  }

  private addProgress(bytes: number): void {
    this.bytesRead = Math.min(this.bytesTotal, this.bytesRead + bytes)
  }

  /** Applies the rate limit, and throws if the job can no longer commit. */
  private async pause(bytesRead: number): Promise<void> {
    this.addProgress(bytesRead)
    await this.deps.scope.wait(this.deps.budget.afterStep('compaction', bytesRead))
    this.currentTopic()
  }

  /** Throws if the job can no longer commit. */
  private currentTopic(): Topic {
    const { scope, metadata } = this.deps
    const topic = ifPresent(metadata.topic(this.plan.topic.topicId))
    const isListed = topic?.compaction?.jobs.some((job) => job.generation === this.generation)
    if (
      scope.stopped ||
      topic === undefined ||
      isListed !== true ||
      !isCompacted(policyInEffect(topic))
    ) {
      throw new EastGuardError(
        'METADATA_CONFLICT',
        'the compaction job was cancelled, because the broker is stopping, another broker has aborted the job, or the topic was deleted or is no longer compacted',
      )
    }
    if (!this.members.every((node) => this.isMember(node))) throw replicaLeft()
    return topic
  }

  private replicasOf(range: Range): readonly NodeId[] {
    const { nodes } = this.deps.metadata.state
    return outputReplicasOf(this.plan.topic, range, this.degraded, (node) => serverOf(nodes, node))
  }

  private isMember(node: NodeId): boolean {
    return this.deps.metadata.state.nodes.get(node)?.role === 'member'
  }
}

function replicaLeft(): EastGuardError {
  return new EastGuardError(
    'METADATA_CONFLICT',
    'a broker that was to store the compacted segments is being drained or was replaced; the compaction will be planned again',
  )
}
