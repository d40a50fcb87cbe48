// Makes the metadata forget the uploads that only a deleted backup needed, so that the collector
// deletes them. Every replica first reads its copy, because the upload may be the only sound one.
// A copy in which `eastguard repair` has left holes has valid checksums, so its digest is compared too.

import * as z from 'zod'
import type { Scope } from '../../../base/scope.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { SegmentKey } from '../../../model/segment/key.ts'
import { MIB } from '../../../model/topic/policy.ts'
import type { SegmentLog } from '../../../storage/types.ts'
import type { BackgroundBudget } from '../../common/background-budget.ts'
import { JSON_TOPIC_ID, json } from '../../rpc/json.ts'
import type { Uses } from '../../rpc/service-parts.ts'
import { uploadsOf } from '../format/topic-cut.ts'
import { isTiered } from '../format/uploaded-cut.ts'
import { pace } from '../jobs/pace.ts'
import { isAlive, keyOf } from '../tiering/request-upload.ts'

const SEGMENTS_PER_COMMAND = 32
const CALL_MS_MIN = 30_000
/** The lowest read rate that the time-out for verifying a copy allows for. */
const BYTES_PER_SECOND_MIN = MIB / 4

const KEY = z.object({ topicId: JSON_TOPIC_ID, range: z.int(), segment: z.int() })
const IS_SOUND = {
  name: 'backup.isCopySound',
  request: json(z.object({ key: KEY, endEntry: z.int(), digest: z.string() })),
  response: json(z.boolean()),
}

export interface SpareUpload {
  readonly key: SegmentKey
  readonly dir: string
  readonly uploadId: string
  readonly replicas: readonly NodeId[]
  readonly endEntry: number
  readonly digest: string
  readonly bytes: number
}

export interface SpareUploadsDeps
  extends Uses<'options' | 'ports' | 'metadata' | 'store' | 'calls'> {
  readonly scope: Scope
  readonly budget: BackgroundBudget
}

/** The uploads that the topic itself does not need. */
export function spareUploadsOf(topic: Topic): readonly SpareUpload[] {
  if (isTiered(topic)) return []
  return uploadsOf(topic)
    .filter(({ segment }) => segment.replicas.length >= topic.policy.replicationFactor)
    .map((of) => ({
      key: keyOf(topic, of),
      dir: of.dir,
      uploadId: of.upload.id,
      replicas: of.segment.replicas,
      endEntry: of.segment.endEntry ?? 0,
      digest: of.segment.digest,
      bytes: of.upload.bytes,
    }))
}

export class SpareUploads {
  private readonly deps: SpareUploadsDeps
  /** Copies that differ from their settled segments, and need not be read again. */
  private readonly differing = new WeakSet<SegmentLog>()

  constructor(deps: SpareUploadsDeps) {
    this.deps = deps
    deps.calls.register(IS_SOUND, ({ key, endEntry, digest }) =>
      this.isSoundHere(key, endEntry, digest),
    )
  }

  /**
   * Removes uploads from the metadata once their replicas are verified. `spare` must be grouped by
   * range. No check starts after `endMs`, or once `mayGoOn` has returned false.
   */
  async forget(
    spare: readonly SpareUpload[],
    endMs: number,
    mayGoOn: () => Promise<boolean>,
  ): Promise<void> {
    const { metadata, ports } = this.deps
    const hasTime = (): boolean => !this.deps.scope.stopped && ports.clock.monotonic() < endMs
    for (const batch of batchesOf(spare)) {
      const sound: SpareUpload[] = []
      for (const each of batch) if (hasTime() && (await this.isSound(each))) sound.push(each)
      if (sound[0] === undefined) continue
      if (!(await mayGoOn()) || metadata.isCollectionSuspended) return
      const { topicId, range } = sound[0].key
      const segments = sound.map(({ key, uploadId, replicas }) => ({
        segment: key.segment,
        uploadId,
        replicas,
      }))
      // A refusal is ignored, because the next pass looks at the changed metadata again.
      await metadata.propose({ kind: 'ForgetUploads', topicId, range, segments })
    }
  }

  private async isSound({ key, replicas, endEntry, digest, bytes }: SpareUpload): Promise<boolean> {
    const { calls, options, budget } = this.deps
    if (!replicas.every((node) => isAlive(options, node))) return false
    const rate = Math.min(BYTES_PER_SECOND_MIN, (budget.caps.scrub ?? Infinity) / 2)
    const timeoutMs = CALL_MS_MIN + (1000 * bytes) / rate
    const answers = replicas.map((node) =>
      calls.call(node, IS_SOUND, { key, endEntry, digest }, timeoutMs).catch(() => false),
    )
    return (await Promise.all(answers)).every(Boolean)
  }

  private async isSoundHere(key: SegmentKey, endEntry: number, digest: string): Promise<boolean> {
    const { store } = this.deps
    const log = store.find(key)
    if (log === undefined || this.differing.has(log)) return false
    const seemsSound = (): boolean =>
      log.durableEnd === endEntry && log.damage === undefined && log.verifier.fault === undefined
    if (!seemsSound()) return false
    await log.verifier.verify((bytes) => pace(this.deps, 'scrub', bytes))
    if (!seemsSound()) return false
    const found = await log.digest(undefined, (bytes) => pace(this.deps, 'digest', bytes))
    if (found !== digest) this.differing.add(log)
    return found === digest && seemsSound() && store.find(key) === log
  }
}

function* batchesOf(spare: readonly SpareUpload[]): Generator<readonly SpareUpload[]> {
  let batch: SpareUpload[] = []
  for (const each of spare) {
    const { topicId, range } = (batch[0] ?? each).key
    const isOtherRange = topicId !== each.key.topicId || range !== each.key.range
    if (isOtherRange || batch.length === SEGMENTS_PER_COMMAND) {
      yield batch
      batch = []
    }
    batch.push(each)
  }
  yield batch
}
