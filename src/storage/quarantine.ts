// A segment never ends below a high watermark unless an operator forced it or data was lost.
// Before a replica truncates or removes such committed entries, it copies the segment file to
// `quarantine/` and raises an alert. Only an operator deletes files there.

import { EastGuardError } from '../base/errors.ts'
import { PrioritySemaphore } from '../base/limits/priority-semaphore.ts'
import { type Disk, DiskError, type DiskFile, isDiskFullError } from '../ports/disk.ts'
import type { Log } from '../ports/log.ts'
import type { Metrics } from '../ports/metrics.ts'
import { listIfExists } from './recovery/on-disk.ts'
import { segmentBase } from './segment/paths.ts'
import type { Catalog, SegmentLog } from './types.ts'

export const QUARANTINE_DIR = 'quarantine'
const TEMPORARY = `${QUARANTINE_DIR}/copy.tmp`
const CHUNK_BYTES = 1024 * 1024

export interface QuarantineEnv {
  readonly disk: Disk
  readonly log: Log
  readonly catalog: Catalog
  readonly metrics?: Metrics
}

/** Whether ending the segment at `end` discards entries that this replica knows as committed. */
export function discardsCommitted(segment: SegmentLog, end: number): boolean {
  // A damaged file may hold entries beyond the point where recovery stopped reading.
  return segment.knownHighWatermark > end && (segment.end > end || segment.damage !== undefined)
}

export class Quarantine {
  private readonly env: QuarantineEnv
  private readonly serial = new PrioritySemaphore(1)
  private files: readonly string[] = []

  constructor(env: QuarantineEnv) {
    this.env = env
    env.metrics?.gauge(
      'eastguard_quarantined_segments',
      'Segment files in quarantine/, with committed records that the log no longer has',
      () => this.files.length,
    )
  }

  async load(): Promise<void> {
    const found = await listIfExists(this.env.disk, QUARANTINE_DIR)
    this.files = found.map(({ name }) => name).filter((name) => name.endsWith('.log'))
  }

  /** Clears the alert once the operator has removed the files. */
  async refresh(): Promise<void> {
    // If the directory cannot be listed, the alert stays.
    if (this.files.length > 0) await this.load().catch(() => undefined)
  }

  /** The committed entries must be flushed. Durable when it resolves. Rejects with STORAGE_FULL. */
  add(segment: SegmentLog, end: number): Promise<void> {
    return this.serial.run(async () => {
      try {
        await this.save(segment, end)
      } catch (cause) {
        await this.env.disk.remove(TEMPORARY).catch(() => undefined)
        if (!isDiskFullError(cause)) throw cause
        const message = 'there is no disk space to quarantine a segment, so it is not truncated yet'
        throw new EastGuardError('STORAGE_FULL', message, { cause })
      }
    })
  }

  private async save({ key, knownHighWatermark }: SegmentLog, end: number): Promise<void> {
    const { disk, log, catalog } = this.env
    const topic = catalog.topicName(key.topicId)
    if (topic === undefined) return
    const name = `${key.topicId}-range-${key.range}-segment-${key.segment}.log`
    const file = `${QUARANTINE_DIR}/${name}`
    await this.load()
    // A copy from an earlier attempt was made before any truncation, so it is never replaced.
    if (!this.files.includes(name)) {
      await disk.makeDir(QUARANTINE_DIR)
      if (!(await copyIfPresent(disk, `${segmentBase(topic, key)}.log`, TEMPORARY))) return
      await disk.rename(TEMPORARY, file)
    }
    await disk.syncDir(QUARANTINE_DIR)
    await disk.syncDir('.')
    await this.load()
    log.error('a segment was sealed below its high watermark: its file was quarantined', {
      topic,
      ...key,
      end,
      highWatermark: knownHighWatermark,
      file,
      hint: 'expected after force-end; otherwise acknowledged records were lost: keep the file',
    })
  }
}

async function copyIfPresent(disk: Disk, from: string, to: string): Promise<boolean> {
  let source: DiskFile
  try {
    source = await disk.open(from, { mode: 'read' })
  } catch (error) {
    if (error instanceof DiskError && error.fault === 'not-found') return false
    throw error
  }
  let target: DiskFile | undefined
  try {
    await disk.remove(to)
    target = await disk.open(to, { mode: 'create-new' })
    const chunk = new Uint8Array(CHUNK_BYTES)
    for (let position = 0; ; ) {
      const length = await source.read(chunk, position)
      if (length === 0) break
      await target.write([chunk.subarray(0, length)], position)
      position += length
    }
    await target.sync()
    return true
  } finally {
    await Promise.all([source.close(), target?.close()])
  }
}
