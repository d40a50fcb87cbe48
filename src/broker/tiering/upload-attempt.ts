// One upload id, and the objects that are stored under it. A failed upload goes on with the same id
// and sends only the rest, for as long as the collector is sure to leave its objects alone.

import { toHex } from '../../base/bytes.ts'
import { UPLOAD_ID_BYTES } from '../../model/segment/upload.ts'
import type { BrokerPorts } from '../common/options.ts'
import { UploadDeadline } from './upload-deadline.ts'

export class UploadAttempt {
  readonly id: string
  /** The id of a damaged upload, or empty. */
  readonly replaces: string
  readonly deadline: UploadDeadline
  readonly stored: Set<string> = new Set()
  /** The damaged upload was rewritten in place, and still cannot be read. */
  isRewriteFutile = false
  failures = 0
  retryAtMs: number = -Infinity
  private readonly begun = new Set<string>()

  constructor({ clock, random }: BrokerPorts, abandonedMs: number, replaces: string) {
    this.id = toHex(random.bytes(UPLOAD_ID_BYTES))
    this.replaces = replaces
    this.deadline = new UploadDeadline(clock, abandonedMs)
  }

  async put(key: string, send: () => Promise<void>): Promise<void> {
    if (this.stored.has(key)) return
    // A request that failed may have stored the object, so the collector may see no growth now.
    const isFirst = !this.begun.has(key)
    this.begun.add(key)
    await (isFirst ? this.deadline.extendBy(send) : send())
    this.stored.add(key)
  }
}
