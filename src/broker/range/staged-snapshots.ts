// Registry and bounded cache of the range snapshots staged in this boot. A snapshot from an earlier
// boot is not listed, so its segment starts fenced.

import { getOrAdd } from '../../base/collections/maps.ts'
import { keyText, type SegmentKey } from '../../model/segment/key.ts'

const CACHE_BYTES_MAX = 16 * 1024 * 1024

export class StagedSnapshots {
  /** Encoded states by segment and token. An undefined state is on disk only. */
  private readonly states = new Map<string, Map<string, Uint8Array | undefined>>()
  private bytes = 0

  /** Registers a snapshot that is durable locally. */
  stored(key: SegmentKey, token: string, state: Uint8Array | undefined): void {
    const text = keyText(key)
    const tokens = getOrAdd(this.states, text, () => new Map<string, Uint8Array | undefined>())
    if (tokens.has(token)) return
    const keep = state !== undefined && this.bytes + state.length <= CACHE_BYTES_MAX
    if (keep) this.bytes += state.length
    tokens.set(token, keep ? state : undefined)
  }

  has(key: SegmentKey, token: string): boolean {
    return this.states.get(keyText(key))?.has(token) ?? false
  }

  /** Returns the cached state, or undefined if it must be read from disk. */
  recall(key: SegmentKey, token: string): Uint8Array | undefined {
    return this.states.get(keyText(key))?.get(token)
  }

  /** Drops the snapshot of one attempt. */
  forgetToken(key: SegmentKey, token: string): void {
    const tokens = this.states.get(keyText(key))
    this.bytes -= tokens?.get(token)?.length ?? 0
    tokens?.delete(token)
    if (tokens?.size === 0) this.forget(key)
  }

  /** Drops a segment's snapshots once its roll has committed or they are obsolete. */
  forget(key: SegmentKey): void {
    const text = keyText(key)
    for (const state of this.states.get(text)?.values() ?? []) this.bytes -= state?.length ?? 0
    this.states.delete(text)
  }
}
