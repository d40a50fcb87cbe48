// Field codecs shared by commands and snapshots. Readers throw only Truncated for invalid input,
// and their allocations are bounded by the input size.
//
//   ids      model/id-bytes.ts     text     u16 length, UTF-8
//   offsets  u32 count, count x u64

import {
  type ByteReader,
  type ByteWriter,
  readList,
  Truncated,
  writeList,
} from '../../base/cursor.ts'
import { readNodeIds, writeNodeIds } from '../../model/id-bytes.ts'
import type { ChildPlacement, GivenEnd } from './commands.ts'
import type { Placement } from './types.ts'

export function malformed(what: string): Truncated {
  return new Truncated(what)
}

export function writeOffsets(w: ByteWriter, offsets: readonly number[]): void {
  writeList(w, offsets, (_, offset) => w.i64(offset))
}
export function readOffsets(r: ByteReader): readonly number[] {
  return readList(r, 8, () => r.u53())
}

export function writeNumbers(w: ByteWriter, numbers: readonly number[]): void {
  writeList(w, numbers, (_, number) => w.u32(number))
}
export function readNumbers(r: ByteReader): readonly number[] {
  return readList(r, 4, () => r.u32())
}

export function writePlacement(w: ByteWriter, placement: Placement): void {
  writeNodeIds(w, placement.replicas)
  w.text(placement.token).text(placement.stateDigest)
}
export function readPlacement(r: ByteReader): Placement {
  return { replicas: readNodeIds(r), token: r.text(), stateDigest: r.text() }
}

export function writeChild(w: ByteWriter, child: ChildPlacement): void {
  w.u32(child.range)
  writePlacement(w, child)
}
export function readChild(r: ByteReader): ChildPlacement {
  return { range: r.u32(), ...readPlacement(r) }
}

export function writeGivenEnd(w: ByteWriter, given: GivenEnd): void {
  w.u32(given.range).i64(given.segment).u32(given.attempt).i64(given.endEntry)
  writeOffsets(w, given.nextOffsets)
}
export function readGivenEnd(r: ByteReader): GivenEnd {
  return {
    range: r.u32(),
    segment: r.u53(),
    attempt: r.u32(),
    endEntry: r.u53(),
    nextOffsets: readOffsets(r),
  }
}

/** bool known, then i64 bytes. */
export function writeSize(w: ByteWriter, bytes: number | undefined): void {
  w.bool(bytes !== undefined)
  if (bytes !== undefined) w.i64(bytes)
}
export function readSize(r: ByteReader): { readonly bytes?: number } {
  return r.bool() ? { bytes: r.u53() } : {}
}
