// Loads the range state by replaying the open segment on top of its staged snapshot.
//
// Only entries below the recovered high watermark are committed. The rest stay pending until the
// segment is sealed.

import { ByteReader, Truncated } from '../../base/cursor.ts'
import { EastGuardError } from '../../base/errors.ts'
import { runStepsYielding } from '../../base/steps.ts'
import type { Range, Segment, Topic } from '../../core/metadata/types.ts'
import type { IdDecoder } from '../../core/producers/id-table.ts'
import { encodesIds, RangeState } from '../../core/producers/range-state.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { SectionType } from '../../model/segment/state-section.ts'
import type { Clock } from '../../ports/clock.ts'
import type { CheckedContent } from '../../storage/checked-file.ts'
import type { LogStore, SegmentLog } from '../../storage/types.ts'
import { hashId, pacedByIds } from './deduplication.ts'
import { sectionTypesOf } from './section-types.ts'
import type { StagedSnapshots } from './staged-snapshots.ts'

export interface LoadDeps {
  readonly clock: Clock
  readonly store: LogStore
  readonly staged: StagedSnapshots
  readonly producerIdExpiryMs: number
}

interface OpenSegment {
  readonly topic: Pick<Topic, 'name'> & {
    readonly policy: Pick<Topic['policy'], 'producerIdExpiryMs'>
  }
  readonly range: Pick<Range, 'firstPartition'>
  readonly open: Pick<Segment, 'token' | 'firstOffsets'>
  readonly key: SegmentKey
}

/** Adds the open segment's entries to the state at its start. */
export async function replay(state: RangeState, log: SegmentLog, clock: Clock): Promise<void> {
  for await (const entries of pacedByIds(log.scan(0), clock)) {
    for (const entry of entries) {
      state.append(entry)
      if (entry.entryNumber < log.highWatermark) state.commit(entry.entryNumber + 1)
    }
  }
}

/** Returns the range state at the start of the open segment. Rejects with DAMAGED. */
export async function stagedState(
  context: LoadDeps,
  { topic, range, open, key }: OpenSegment,
): Promise<RangeState> {
  const { token, firstOffsets } = open
  const expiryMs = topic.policy.producerIdExpiryMs ?? context.producerIdExpiryMs
  const types = sectionTypesOf(topic)
  if (token === '') {
    return new RangeState(range.firstPartition, firstOffsets, expiryMs, types, hashId)
  }
  const bytes = context.staged.recall(key, token) ?? (await context.store.loadState(key, token))
  if (bytes === undefined) {
    throw new EastGuardError('DAMAGED', 'the range state snapshot is missing')
  }
  try {
    return await decodeState(bytes, expiryMs, types, context.clock)
  } catch (error) {
    if (!(error instanceof Truncated)) throw error
    const what = `the range state snapshot is damaged: ${error.message}`
    throw new EastGuardError('DAMAGED', what)
  }
}

/** Reads the ids of a file piece by piece, and closes it. Rejects with Truncated. */
export async function decodeState(
  content: Uint8Array | CheckedContent,
  expiryMs: number,
  types: readonly SectionType[],
  clock: Clock,
): Promise<RangeState> {
  if (content instanceof Uint8Array)
    return await runStepsYielding(RangeState.decoding(content, expiryMs, types, hashId), clock)
  try {
    if (!encodesIds(await content.read(0)))
      return await decodeState(await content.read(0, content.length), expiryMs, types, clock)
    const { state, ids, idsAt } = await decodeHead(content, expiryMs, types, clock)
    for (let at = idsAt; ; ) {
      const r = new ByteReader(await content.read(at))
      const laterBytes = content.length - at - r.left
      await runStepsYielding(ids.read(r, laterBytes), clock)
      if (laterBytes === 0) return state
      at += r.at
    }
  } finally {
    await content.close()
  }
}

/** The format does not give the length of the head, so this reads more until the head is whole. */
async function decodeHead(
  content: CheckedContent,
  expiryMs: number,
  types: readonly SectionType[],
  clock: Clock,
): Promise<{ readonly state: RangeState; readonly ids: IdDecoder; readonly idsAt: number }> {
  for (let bytesMin = 0; ; ) {
    const r = new ByteReader(await content.read(0, bytesMin))
    try {
      const state = await runStepsYielding(
        RangeState.decodingHead(r, expiryMs, types, hashId),
        clock,
      )
      const ids = state.idDecoder(r)
      return { state, ids, idsAt: r.at }
    } catch (error) {
      if (!(error instanceof Truncated) || r.end === content.length) throw error
      bytesMin = 4 * r.end
    }
  }
}
