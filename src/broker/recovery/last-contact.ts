// Records when this broker last had all committed metadata. After the loss of a majority, that is
// the time since which changes may be missing. It is kept on disk, because the survivor may have
// crashed long before the loss.

import { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import { repeat } from '../../base/periodic-task.ts'
import type { Contact } from '../../core/metadata/recovery/shard-plan.ts'
import { isDiskFullError } from '../../ports/disk.ts'
import { readChecked, writeChecked } from '../../storage/checked-file.ts'
import { decodeBody, encodeBody } from '../rpc/method.ts'
import type { Dependencies } from './dependencies.ts'
import { CONTACT, LAST_CONTACT } from './methods.ts'

const PATH = 'last-contact'
const INTERVAL_MS = 60_000

export class LastContact {
  private readonly deps: Dependencies

  constructor(deps: Dependencies) {
    this.deps = deps
    deps.calls.register(LAST_CONTACT, () => this.read())
    repeat(deps.scope, { intervalMs: INTERVAL_MS, aligned: true }, () => this.record())
  }

  private async record(): Promise<void> {
    const { scope } = this.deps
    const contact = await this.confirm()
    if (contact !== undefined && !scope.stopped) await scope.track(this.write(contact))
  }

  /**
   * Passes a read barrier on every shard, and returns the time and the applied positions. Returns
   * undefined if a shard does not answer, or if there is no other broker to lose.
   */
  private async confirm(): Promise<Contact | undefined> {
    const { options, metadata, shards, wallClocks } = this.deps
    if (options.others().length === 0) return undefined
    const timeMs = wallClocks.latest()
    try {
      await metadata.readBarrierOnAll()
    } catch (error) {
      if (error instanceof EastGuardError) return undefined
      throw error
    }
    const applied = shards.copies.all.map(({ current }) => ({
      term: current.appliedTerm,
      index: current.appliedIndex,
    }))
    return { timeMs, applied }
  }

  private async write(contact: Contact): Promise<void> {
    try {
      await writeChecked(this.deps.disk, PATH, encodeBody(CONTACT, contact))
    } catch (error) {
      if (!isDiskFullError(error)) this.deps.onDiskFailed(error as Error)
    }
  }

  /**
   * A damaged file counts as missing. That is safe, because a recovery then reports an earlier time
   * since which changes may be lost.
   */
  private async read(): Promise<Contact | undefined> {
    try {
      const bytes = await readChecked(this.deps.disk, PATH)
      return bytes && decodeBody(CONTACT, bytes)
    } catch (error) {
      if (hasCode(error, 'DAMAGED')) return undefined
      throw error
    }
  }
}
