// The sections of a range's partitions. A section exists from its partition's first commit.
//
//   u32 sections, then each, by type and partition:
//     u16 type, u16 version, u32 partition, u32 length, bytes

import { ByteReader, ByteWriter, Truncated } from '../../base/cursor.ts'
import type { EastGuardError } from '../../base/errors.ts'
import type { Steps } from '../../base/steps.ts'
import type { Entry } from '../../model/segment/entry.ts'
import type { SectionType, StateSection } from '../../model/segment/state-section.ts'
import { mix } from './producer-table.ts'

const HEADER_BYTES = 12

export class Sections {
  readonly types: readonly SectionType[]
  private readonly byType = new Map<SectionType, Map<number, StateSection>>()

  constructor(types: readonly SectionType[]) {
    this.types = types
    for (const type of types) this.byType.set(type, new Map())
  }

  get isEmpty(): boolean {
    return [...this.byType.values()].every((sections) => sections.size === 0)
  }

  /** The committed state of a partition. Callers must not modify it. */
  get<S extends StateSection>(type: SectionType<S>, partition: number): S {
    return this.find(type, partition) ?? type.create()
  }

  /** Undefined if no entry of the partition has concerned this type. */
  find<S extends StateSection>(type: SectionType<S>, partition: number): S | undefined {
    return this.byType.get(type)?.get(partition) as S | undefined
  }

  /** Gives a partition without entries its first state. */
  set<S extends StateSection>(type: SectionType<S>, partition: number, section: S): void {
    this.byType.get(type)?.set(partition, section)
  }

  /** The sections of one type, by partition. */
  ofType<S extends StateSection>(type: SectionType<S>): ReadonlyMap<number, S> {
    return (this.byType.get(type) as Map<number, S> | undefined) ?? new Map()
  }

  appliesTo(batch: Uint8Array): boolean {
    for (const type of this.types) if (type.appliesTo?.(batch) !== false) return true
    return false
  }

  /** Returns the reason why a section ignored the committed entry, if one did. */
  apply(entry: Entry): EastGuardError | undefined {
    let rejection: EastGuardError | undefined
    for (const [type, sections] of this.byType) {
      if (type.appliesTo?.(entry.batch) === false) continue
      const section = sections.get(entry.partition) ?? type.create()
      sections.set(entry.partition, section)
      rejection = section.apply(entry) ?? rejection
    }
    return rejection
  }

  /** Returns `seed` unchanged if there are no sections. */
  digest(seed: number): number {
    let hash = seed
    for (const [type, partition, section] of this.all()) {
      hash = mix(mix(mix(hash, type.id), partition), section.digest() >>> 0)
    }
    return hash
  }

  get encodedBytes(): number {
    if (this.isEmpty) return 0
    return this.all().reduce((sum, [, , section]) => sum + HEADER_BYTES + section.encodedBytes, 4)
  }

  *encode(w: ByteWriter): Steps<void> {
    const all = this.all()
    w.u32(all.length)
    for (const [type, partition, section] of all) {
      const version = versionFor(type, section)
      const start = w.u16(type.id).u16(version).u32(partition).u32(0).size
      yield* section.encode(w, version)
      w.setU32(start - 4, w.size - start)
    }
  }

  /** Reads the sections of the partitions in [from, to). Throws Truncated. */
  *decode(r: ByteReader, from: number, to: number): Steps<void> {
    for (let left = r.count(HEADER_BYTES); left > 0; left--) {
      const [id, version, partition] = [r.u16(), r.u16(), r.u32()]
      const [type, sections] = [...this.byType].find(([known]) => known.id === id) ?? []
      if (
        type === undefined ||
        sections === undefined ||
        version < 1 ||
        version > type.levels.length
      ) {
        throw new Truncated(`unsupported range state section ${id}, version ${version}`)
      }
      if (partition < from || partition >= to || sections.has(partition)) {
        throw new Truncated(`unexpected section for partition ${partition}`)
      }
      const body = new ByteReader(r.blob())
      sections.set(partition, yield* type.decode(body, version))
      body.done()
    }
  }

  /** Adds independent copies of the sections of the partitions in [from, to). */
  *copyFrom(source: Sections, from: number, to: number): Steps<void> {
    for (const [type, partition, section] of source.all()) {
      if (partition < from || partition >= to) continue
      const w = new ByteWriter(section.encodedBytes)
      const version = versionFor(type, section)
      yield* section.encode(w, version)
      const copy = yield* type.decode(new ByteReader(w.finish()), version)
      this.byType.get(type)?.set(partition, copy)
    }
  }

  private all(): (readonly [SectionType, number, StateSection])[] {
    return [...this.byType]
      .flatMap(([type, sections]) => [...sections].map((each) => [type, ...each] as const))
      .sort((a, b) => a[0].id - b[0].id || a[1] - b[1])
  }
}

/** The newest version that needs no higher feature level than the section's content. */
function versionFor({ levels }: SectionType, { level = levels[0] ?? 0 }: StateSection): number {
  return levels.findLastIndex((needed) => needed <= level) + 1
}
