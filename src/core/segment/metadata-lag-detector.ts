// Detects leaders whose copy of a metadata shard lags by more than the lease period.
//
// A lease is usable only once its metadata index is applied, so every lease of such a leader
// expires unused. The coordinator must stop granting them, or its ranges would never fail over.

import type { NodeId } from '../../model/ids.ts'

/** An index that a broker had yet to apply at `sinceMs`. */
interface Target {
  readonly index: number
  readonly sinceMs: number
}

export class MetadataLagDetector {
  private readonly targets = new Map<NodeId, Target>()
  private readonly lagging = new Set<NodeId>()

  /** Call for each lease request. A broker lags until it reaches a target in time. */
  check(
    node: NodeId,
    applied: number,
    latest: number,
    nowMs: number,
    limitMs: number,
  ): 'none' | 'detected' | 'ongoing' {
    if (applied >= latest) {
      this.targets.delete(node)
      this.lagging.delete(node)
      return 'none'
    }
    const target = this.targets.get(node)
    const isLate = target !== undefined && nowMs - target.sinceMs >= limitMs
    if (target === undefined || applied >= target.index) {
      this.targets.set(node, { index: latest, sinceMs: nowMs })
      if (!isLate) this.lagging.delete(node)
    } else if (isLate && !this.lagging.has(node)) {
      this.lagging.add(node)
      return 'detected'
    }
    return this.lagging.has(node) ? 'ongoing' : 'none'
  }

  clear(): void {
    this.targets.clear()
    this.lagging.clear()
  }
}
