// A broker's bans, and a survivor's suspension and orphans. The file exists only after a recovery.

import { PrioritySemaphore } from '../../base/limits/priority-semaphore.ts'
import * as s from '../../base/schema.ts'
import { NODE_ID } from '../../model/id-bytes.ts'
import type { NodeId } from '../../model/ids.ts'
import { keyText, type SegmentKey } from '../../model/segment/key.ts'
import type { Disk } from '../../ports/disk.ts'
import { readChecked, writeChecked } from '../../storage/checked-file.ts'
import { KEY } from '../../wire/data/messages.ts'
import { decodeBody, encodeBody } from '../rpc/method.ts'

const PATH = 'recovery'
const CONTENT = s.struct({
  banned: s.list(NODE_ID),
  isCollectionSuspended: s.bool,
  orphans: s.list(KEY),
})
type Content = s.ValueOf<typeof CONTENT>

/** Changes are durable when they resolve. */
export class RecoveryFile {
  private readonly disk: Disk
  private readonly writes = new PrioritySemaphore(1)
  private content: Content = { banned: [], isCollectionSuspended: false, orphans: [] }

  private constructor(disk: Disk) {
    this.disk = disk
  }

  /** Rejects with DAMAGED. */
  static async open(disk: Disk): Promise<RecoveryFile> {
    const file = new RecoveryFile(disk)
    const bytes = await readChecked(disk, PATH)
    if (bytes !== undefined) file.content = decodeBody(CONTENT, bytes)
    return file
  }

  get isCollectionSuspended(): boolean {
    return this.content.isCollectionSuspended
  }

  /** The orphaned segments that an export reads from this broker. */
  get orphans(): readonly SegmentKey[] {
    return this.content.orphans
  }

  get banned(): readonly NodeId[] {
    return this.content.banned
  }

  isBanned(node: NodeId): boolean {
    return this.content.banned.includes(node)
  }

  async ban(nodes: readonly NodeId[]): Promise<void> {
    if (nodes.every((node) => this.isBanned(node))) return
    await this.change(({ banned }) => ({ banned: [...new Set([...banned, ...nodes])] }))
  }

  banAndSuspend(nodes: readonly NodeId[]): Promise<void> {
    return this.change(({ banned }) => ({
      banned: [...new Set([...banned, ...nodes])],
      isCollectionSuspended: true,
    }))
  }

  addOrphans(keys: readonly SegmentKey[]): Promise<void> {
    return this.change(({ orphans }) => ({
      orphans: [...new Map([...orphans, ...keys].map((key) => [keyText(key), key])).values()],
    }))
  }

  async release(): Promise<void> {
    if (this.isCollectionSuspended)
      await this.change(() => ({ isCollectionSuspended: false, orphans: [] }))
  }

  private change(changesOf: (content: Content) => Partial<Content>): Promise<void> {
    return this.writes.run(async () => {
      const content = { ...this.content, ...changesOf(this.content) }
      await writeChecked(this.disk, PATH, encodeBody(CONTENT, content))
      this.content = content
    })
  }
}
