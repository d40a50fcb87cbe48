// A copy that goes past a forced end is discarded once another replica can serve all its entries.
// Such a copy can itself serve them, so two of them could each rely on the other, and both be
// discarded. A broker therefore does not serve a copy while it is deciding to discard it.
// If two brokers decide at the same time, the one with the higher node id gives way and tries later.

import type { NodeId } from '../../model/ids.ts'
import { keyText, type SegmentKey } from '../../model/segment/key.ts'

export class Replacements {
  private readonly nodeId: NodeId
  private readonly phases = new Map<string, 'deciding' | 'discarding'>()

  constructor(nodeId: NodeId) {
    this.nodeId = nodeId
  }

  /** Runs `discard` if there is a source, and no peer has come to rely on this copy. Returns whether it did. */
  async discardIf(
    key: SegmentKey,
    hasSource: () => Promise<boolean>,
    discard: () => Promise<unknown>,
  ): Promise<boolean> {
    const text = keyText(key)
    this.phases.set(text, 'deciding')
    try {
      if (!((await hasSource()) && this.phases.has(text))) return false
      this.phases.set(text, 'discarding')
      await discard()
      return true
    } finally {
      this.phases.delete(text)
    }
  }

  /** Returns whether `peer` may read the copy. If it may, a decision in progress is given up. */
  offerTo(peer: NodeId, key: SegmentKey): boolean {
    const text = keyText(key)
    if (this.phases.get(text) === 'deciding' && peer < this.nodeId) this.phases.delete(text)
    return !this.phases.has(text)
  }
}
