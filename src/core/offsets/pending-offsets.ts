// The offsets that open transactions have committed in one offsets partition. They take effect at
// the transaction's commit marker.

import { assert } from '../../base/assert.ts'
import { xxh32 } from '../../base/checksum.ts'
import { type ByteReader, ByteWriter } from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'
import { NO_LEADER_EPOCH, OFFSET_COMMIT, type TopicPartition } from '../../model/group/offsets.ts'
import { positionKey } from './rules.ts'

const PENDING = s.struct({
  group: s.text,
  producerId: s.u53,
  ...OFFSET_COMMIT,
  leaderEpoch: s.undefinedAs(NO_LEADER_EPOCH, s.i64),
  /** The epoch under which a native member committed it. */
  epoch: s.i64,
  /** Whether it may lower the committed offset. */
  rewind: s.bool,
  /** Grows with each record of the offsets log. */
  serial: s.u53,
})
export type PendingOffset = s.ValueOf<typeof PENDING>

type Offsets = Map<string, PendingOffset>

export class PendingOffsets {
  /**
   * The encoded size of the pending offsets. It exceeds what they will add to their groups at the
   * commit.
   */
  bytes = 0
  hash = 0
  /** By group, then by producer id, then by `positionKey`. */
  private readonly byGroup = new Map<string, Map<number, Offsets>>()
  private readonly groupBytes = new Map<string, number>()
  private readonly groupsOf = new Map<number, Set<string>>()

  static bytesOf(offset: PendingOffset): number {
    return encoded(offset).length
  }

  bytesIn(group: string): number {
    return this.groupBytes.get(group) ?? 0
  }

  groups(): Iterable<string> {
    return this.byGroup.keys()
  }

  *of(group: string): Generator<PendingOffset> {
    for (const offsets of this.byGroup.get(group)?.values() ?? []) yield* offsets.values()
  }

  add(offset: PendingOffset): void {
    const { group, producerId } = offset
    const replaced = this.byGroup.get(group)?.get(producerId)?.get(positionKey(offset))
    if (replaced !== undefined) this.count(replaced, -1)
    const producers = this.byGroup.get(group) ?? new Map<number, Offsets>()
    const offsets: Offsets = producers.get(producerId) ?? new Map()
    this.byGroup.set(group, producers.set(producerId, offsets.set(positionKey(offset), offset)))
    this.groupsOf.set(producerId, (this.groupsOf.get(producerId) ?? new Set()).add(group))
    this.count(offset, 1)
  }

  /** Removes and returns the producer's offsets, by group. */
  take(producerId: number): Map<string, PendingOffset[]> {
    const taken = new Map<string, PendingOffset[]>()
    for (const group of this.groupsOf.get(producerId) ?? [])
      taken.set(group, [...(this.byGroup.get(group)?.get(producerId)?.values() ?? [])])
    for (const offsets of taken.values()) for (const offset of offsets) this.remove(offset)
    return taken
  }

  /**
   * Discards the pending offsets that a record with this serial overwrites. Without `partitions`,
   * it does so in all partitions of the group.
   */
  discard(group: string, serial: number, partitions?: readonly TopicPartition[]): void {
    for (const offsets of Array.from(this.byGroup.get(group)?.values() ?? [])) {
      const found = partitions?.flatMap((each) => offsets.get(positionKey(each)) ?? [])
      for (const offset of new Set(found ?? offsets.values()))
        if (offset.serial < serial) this.remove(offset)
    }
  }

  private remove(offset: PendingOffset): void {
    const { group, producerId } = offset
    const producers = this.byGroup.get(group)
    const offsets = producers?.get(producerId)
    const wasPending = offsets?.delete(positionKey(offset))
    assert(wasPending, 'a pending offset is committed or discarded once')
    this.count(offset, -1)
    if (offsets?.size !== 0) return
    producers?.delete(producerId)
    if (producers?.size === 0) this.byGroup.delete(group)
    const groups = this.groupsOf.get(producerId)
    groups?.delete(group)
    if (groups?.size === 0) this.groupsOf.delete(producerId)
    assert(
      this.byGroup.size > 0 || (this.bytes === 0 && this.groupsOf.size === 0),
      'the last pending offset leaves no reserved bytes and no producer behind',
    )
  }

  private count(offset: PendingOffset, sign: number): void {
    const bytes = encoded(offset)
    this.bytes += sign * bytes.length
    this.hash ^= xxh32(bytes)
    const inGroup = this.bytesIn(offset.group) + sign * bytes.length
    assert(inGroup >= 0 && inGroup <= this.bytes, "a group's pending bytes are a part of the total")
    if (inGroup === 0) this.groupBytes.delete(offset.group)
    else this.groupBytes.set(offset.group, inGroup)
  }

  /** The offsets, one after the other, up to the end of the section. */
  encode(w: ByteWriter): void {
    for (const group of this.byGroup.keys())
      for (const offset of this.of(group)) PENDING.write(w, offset)
  }

  decode(r: ByteReader): void {
    while (r.left > 0) this.add(PENDING.read(r))
  }
}

function encoded(offset: PendingOffset): Uint8Array {
  const w = new ByteWriter()
  PENDING.write(w, offset)
  return w.finish()
}
