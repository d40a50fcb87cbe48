// The uploads in which a read has found a missing or corrupt object.

import { EastGuardError } from '../../base/errors.ts'
import { rangeByNumber, segmentByNumber } from '../../core/metadata/lookup.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { keyText, type SegmentKey } from '../../model/segment/key.ts'
import type { Counter } from '../../ports/metrics.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { DAMAGED_DIR, listAll, uploadOfDamageKey } from '../../storage/remote/keys.ts'
import type { BrokerPorts } from '../common/options.ts'
import type { MetadataLog } from '../metadata/types.ts'
import { keyOf, type SegmentOfRange } from './request-upload.ts'

const REMEMBERED_MAX = 100
/** An operator may have put the object back, so damage counts only this long after a failed read. */
const REMEMBERED_MS = 3_600_000

interface DamagedUpload {
  readonly key: SegmentKey
  readonly uploadId: string | undefined
  readonly message: string
  readonly foundMs: number
}

export class DamagedUploads {
  private readonly metadata: MetadataLog
  private readonly ports: BrokerPorts
  private readonly found = new Map<string, DamagedUpload>()
  private readonly reads: Counter

  constructor(metadata: MetadataLog, ports: BrokerPorts) {
    this.metadata = metadata
    this.ports = ports
    this.reads = ports.metrics.counter(
      'eastguard_object_store_damaged_reads_total',
      'Reads that met a missing or corrupt object',
    )
  }

  /** Returns the error for the reader. The objects of a segment that is gone are rightly missing. */
  async confirm(topic: Topic, of: SegmentOfRange, error: EastGuardError): Promise<EastGuardError> {
    const { topicId, name } = topic
    const damage = {
      key: keyOf(topic, of),
      uploadId: of.segment.upload?.id,
      message: `topic ${name}, segment ${of.segment.segment}: ${error.message}`,
      foundMs: this.ports.clock.monotonic(),
    }
    if (!isReferenced(await this.metadata.readBarrier({ topicId }), damage))
      return new EastGuardError('NOT_REPLICA', 'a segment was replaced while it was being read')
    this.reads.add(1)
    const text = keyText(damage.key)
    const { hint, detail } = error
    if (!this.found.delete(text)) this.ports.log.error(damage.message, { hint })
    this.found.set(text, damage)
    const [oldest = text] = this.found.keys()
    if (this.found.size > REMEMBERED_MAX) this.found.delete(oldest)
    return new EastGuardError('DAMAGED', damage.message, { hint, detail })
  }

  count(): number {
    const nowMs = this.ports.clock.monotonic()
    for (const [text, damage] of this.found) {
      const topic = this.metadata.topic(damage.key.topicId)
      const isGone = topic === 'absent' || (topic !== 'unknown' && !isReferenced(topic, damage))
      if (isGone || nowMs - damage.foundMs > REMEMBERED_MS) this.found.delete(text)
    }
    return this.found.size
  }
}

export function isReferenced(
  topic: Topic | undefined,
  { key, uploadId }: Pick<DamagedUpload, 'key' | 'uploadId'>,
): boolean {
  const range = topic && rangeByNumber(topic, key.range)
  const upload = range && segmentByNumber(range, key.segment)?.upload
  return upload !== undefined && upload.id === uploadId
}

/** The directories of the uploads that any broker has marked as damaged. It costs one listing. */
export async function knownDamagedUploads(
  store: Pick<ObjectStore, 'list'>,
): Promise<ReadonlySet<string>> {
  const dirs = new Set<string>()
  for await (const { key } of listAll(store, DAMAGED_DIR)) {
    const upload = uploadOfDamageKey(key)
    if (upload !== undefined) dirs.add(upload.dir)
  }
  return dirs
}
