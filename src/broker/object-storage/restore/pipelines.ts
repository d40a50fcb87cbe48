// Carries the positions of pipelines over to restored topics. A position is range state, so it is
// staged on the replicas before the topic is created, and it names its input by the topic's new id.

import { toHex } from '../../../base/bytes.ts'
import * as s from '../../../base/schema.ts'
import { runStepsYielding } from '../../../base/steps.ts'
import { lastSegment } from '../../../core/metadata/topic.ts'
import type { Placement, Range, Topic } from '../../../core/metadata/types.ts'
import { RangeState } from '../../../core/producers/range-state.ts'
import { SOURCES_SECTION } from '../../../core/producers/source-positions.ts'
import type { TopicPartition } from '../../../model/group/offsets.ts'
import type { TopicId } from '../../../model/ids.ts'
import { KEY } from '../../../wire/data/messages.ts'
import type { BrokerPorts } from '../../common/options.ts'
import { sectionTypesOf } from '../../range/section-types.ts'
import type { PeerCalls } from '../../rpc/peer-calls.ts'
import { type SnapshotStoreDeps, storeSnapshot } from '../../staging/stager.ts'
import type { PipelinePosition } from '../format/manifest.ts'

/**
 * These patterns find the topic ids in a pipeline's source name and commit metadata, as
 * client/pipeline/pipeline.ts writes them.
 */
const SOURCE = /^([0-9a-f]{32})\/(\d+)\//
const COMMIT_METADATA = /(?<=^output )[0-9a-f]{32}(?= \d+$)/
const TOKEN_BYTES = 16
const STAGE_MS = 30_000

const STAGE = {
  name: 'backup.stage',
  bulk: true as const,
  request: s.struct({ key: KEY, token: s.text, state: s.blobCopy }),
  response: s.empty,
}

/** The id that a topic of the backup has in this cluster, or will get. */
export type NewIdOf = (savedId: TopicId) => Promise<TopicId>

export function inputOf(source: string): TopicPartition | undefined {
  const [, topicId, partition] = SOURCE.exec(source) ?? []
  return topicId === undefined
    ? undefined
    : { topicId: topicId as TopicId, partition: Number(partition) }
}

export async function withNewInputs(
  positions: readonly PipelinePosition[],
  newIdOf: NewIdOf,
): Promise<readonly PipelinePosition[]> {
  const renamed: PipelinePosition[] = []
  for (const position of positions) {
    const { source } = position
    const savedId = inputOf(source)?.topicId
    renamed.push({
      ...position,
      source: savedId ? source.replace(savedId, await newIdOf(savedId)) : source,
    })
  }
  return renamed
}

/**
 * Replaces the output topic's id in a pipeline's commit metadata, which records that topic's
 * partition count.
 */
export async function withNewOutput(metadata: string, newIdOf: NewIdOf): Promise<string> {
  const [savedId] = COMMIT_METADATA.exec(metadata) ?? []
  return savedId === undefined
    ? metadata
    : metadata.replace(savedId, await newIdOf(savedId as TopicId))
}

export function serveStaging(calls: PeerCalls, context: SnapshotStoreDeps): void {
  calls.register(STAGE, async (staged) => {
    // The topic does not exist yet, so the log store takes its name from the reservation, which
    // this broker must have applied.
    await context.metadata.readBarrier({ topicId: staged.key.topicId })
    await storeSnapshot(context, { ...staged, tailFrom: 0, tail: [] })
    return {}
  })
}

/** `topic` is the one that will be created. Returns the placement that names the staged state. */
export async function stagePositions(
  { calls, ports }: { readonly calls: PeerCalls; readonly ports: BrokerPorts },
  topic: Topic,
  range: Range,
  all: readonly PipelinePosition[],
): Promise<Placement> {
  const { firstPartition, endPartition } = range
  const { replicas, firstOffsets, segment } = lastSegment(range)
  const positions = all.filter(
    ({ partition }) => partition >= firstPartition && partition < endPartition,
  )
  if (positions.length === 0) return { replicas, token: '', stateDigest: '' }
  // Any producer expiry will do here, because it is not part of the encoded state.
  const state = new RangeState(firstPartition, firstOffsets, Infinity, sectionTypesOf(topic))
  for (const { partition, source, offset, index } of positions) {
    const section = state.sections.get(SOURCES_SECTION, partition)
    section.set(source, { offset, index })
    state.sections.set(SOURCES_SECTION, partition, section)
  }
  const staged = {
    key: { topicId: topic.topicId, range: range.range, segment },
    token: toHex(ports.random.bytes(TOKEN_BYTES)),
    state: await runStepsYielding(state.encoding(), ports.clock),
  }
  await Promise.all(replicas.map((node) => calls.call(node, STAGE, staged, STAGE_MS)))
  return { replicas, token: staged.token, stateDigest: state.digest() }
}
