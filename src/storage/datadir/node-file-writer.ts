// Serialises writes of node.json, which share one temporary file and must stay in order. Changes
// made during a write are batched into the next one.

import type { Disk } from '../../ports/disk.ts'
import { type NodeRecord, writeNodeFile } from './node-file.ts'

export class NodeFileWriter {
  private readonly disk: Disk
  private newest: NodeRecord
  private written: NodeRecord
  private inFlight: { readonly record: NodeRecord; readonly ended: Promise<void> } | undefined
  private next: Promise<void> | undefined

  /** `record` is the current content of the file. */
  constructor(disk: Disk, record: NodeRecord) {
    this.disk = disk
    this.newest = record
    this.written = record
  }

  /** Durable when it resolves. After a failure, the next write includes the change. */
  change(change: Partial<NodeRecord>): Promise<void> {
    this.newest = { ...this.newest, ...change }
    return this.flush()
  }

  /** Resolves when all changes are durable. */
  flush(): Promise<void> {
    if (this.inFlight?.record === this.newest) return this.inFlight.ended
    if (this.inFlight === undefined && this.written === this.newest) return Promise.resolve()
    const before = this.inFlight?.ended.catch(() => undefined) ?? Promise.resolve()
    this.next ??= before.then(() => this.write())
    return this.next
  }

  /** Waits for the writes that are currently running or queued. */
  async idle(): Promise<void> {
    await (this.next ?? this.inFlight?.ended)?.catch(() => undefined)
  }

  private write(): Promise<void> {
    const record = this.newest
    this.next = undefined
    const ended = writeNodeFile(this.disk, record).then(
      () => {
        this.written = record
        this.inFlight = undefined
      },
      (error: unknown) => {
        this.inFlight = undefined
        throw error
      },
    )
    this.inFlight = { record, ended }
    return ended
  }
}
