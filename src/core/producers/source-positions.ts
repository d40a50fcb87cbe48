// The last source position that each pipeline has stored in a partition. The leader appends only
// batches that lie after it, which removes the duplicates of retries, restarts and former owners.
//
//   section: u32 sources, then each: text source, i64 offset, u32 index

import { utf8 } from '../../base/bytes.ts'
import { xxh32 } from '../../base/checksum.ts'
import type { ByteWriter } from '../../base/cursor.ts'
import type { Steps } from '../../base/steps.ts'
import { BASE_FEATURE_LEVEL } from '../../model/cluster/versions.ts'
import {
  isAfter,
  isPipelineBatch,
  type SourcePosition,
  spanOf,
} from '../../model/group/source-span.ts'
import type { Entry } from '../../model/segment/entry.ts'
import type { SectionType, StateSection } from '../../model/segment/state-section.ts'
import { MIB } from '../../model/topic/policy.ts'
import { mix } from './producer-table.ts'
import type { Sections } from './sections.ts'
import type { Verdict } from './types.ts'

/** Divided evenly among a topic's partitions. Every roll transfers the positions. */
const SOURCES_BYTES_MAX: number = 8 * MIB
/** The higher limit for scheduled deliveries. Pipelines that reach theirs must not block these. */
export const OWN_SOURCES_BYTES_MAX: number = 2 * SOURCES_BYTES_MAX
const POSITION_BYTES = 14
const POSITIONS_PER_STEP = 1000

class SourcePositions implements StateSection {
  readonly bySource: Map<string, SourcePosition> = new Map()
  encodedBytes = 4
  private hash = 0

  apply({ batch }: Entry): undefined {
    const span = spanOf(batch)
    if (span !== undefined) this.set(span.source, span.last)
  }

  set(source: string, position: SourcePosition): void {
    const name = utf8(source)
    const hashOf = ({ offset, index }: SourcePosition): number =>
      mix(mix(xxh32(name), offset), index)
    const previous = this.bySource.get(source)
    if (previous === undefined) this.encodedBytes += POSITION_BYTES + name.length
    else this.hash ^= hashOf(previous)
    this.hash ^= hashOf(position)
    this.bySource.set(source, position)
  }

  digest(): number {
    return this.hash
  }

  *encode(w: ByteWriter): Steps<void> {
    w.u32(this.bySource.size)
    let written = 0
    for (const [source, { offset, index }] of this.bySource) {
      w.text(source).i64(offset).u32(index)
      if (written++ % POSITIONS_PER_STEP === 0) yield
    }
  }
}

export const SOURCES_SECTION: SectionType<SourcePositions> = {
  id: 3,
  levels: [BASE_FEATURE_LEVEL],
  appliesTo: isPipelineBatch,
  create: () => new SourcePositions(),
  *decode(r) {
    const section = new SourcePositions()
    for (let left = r.count(POSITION_BYTES); left > 0; left--) {
      section.set(r.text(), { offset: r.u53(), index: r.u32() })
      if (left % POSITIONS_PER_STEP === 1) yield
    }
    return section
  },
}

/** Checks pipeline batches against the committed positions and the uncommitted entries. */
export class SourceChecker {
  private readonly sections: Sections
  /** The latest uncommitted position, by partition and source. */
  private readonly pending = new Map<number, Map<string, SourcePosition & { entry: number }>>()

  constructor(sections: Sections) {
    this.sections = sections
  }

  check(
    partition: number,
    batch: Uint8Array,
    topicPartitions: number,
    bytesMax: number = SOURCES_BYTES_MAX,
  ): Verdict {
    const span = spanOf(batch)
    if (span === undefined) return 'CORRUPT_BATCH'
    const committed = this.sections.get(SOURCES_SECTION, partition)
    const pending = this.pending.get(partition)?.get(span.source)
    const stored = pending ?? committed.bySource.get(span.source)
    if (stored === undefined) {
      let bytes = committed.encodedBytes
      for (const source of [span.source, ...(this.pending.get(partition)?.keys() ?? [])])
        if (!committed.bySource.has(source)) bytes += POSITION_BYTES + utf8(source).length
      return bytes * topicPartitions > bytesMax ? 'TOO_MANY_SOURCES' : 'accept'
    }
    if (isAfter(span.first, stored)) return 'accept'
    if (isAfter(span.last, stored)) return 'PARTIAL_DUPLICATE'
    return { baseOffset: -1, pendingEntry: pending?.entry }
  }

  onAppended({ batch, partition, entryNumber }: Entry): void {
    const span = spanOf(batch)
    if (span === undefined) return
    if (!this.pending.has(partition)) this.pending.set(partition, new Map())
    this.pending.get(partition)?.set(span.source, { ...span.last, entry: entryNumber })
  }

  onCommitted({ batch, partition, entryNumber }: Entry): void {
    const span = spanOf(batch)
    const pending = this.pending.get(partition)
    if (span !== undefined && pending?.get(span.source)?.entry === entryNumber)
      pending.delete(span.source)
  }
}
