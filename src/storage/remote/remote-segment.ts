// Reads and verifies the objects of one uploaded segment. A missing or corrupt object rejects with
// DAMAGED; other failures of the store pass through.

import { EastGuardError } from '../../base/errors.ts'
import type { Entry, SegmentRef } from '../../model/segment/entry.ts'
import { type SegmentKey, segmentRefOf } from '../../model/segment/key.ts'
import { OBJECT_PROBLEM } from '../../model/segment/scrub.ts'
import type { Upload } from '../../model/segment/upload.ts'
import {
  type ByteRange,
  type ListedObject,
  type ObjectStore,
  ObjectStoreError,
} from '../../ports/object-store.ts'
import { readPiece } from '../segment/check.ts'
import { indexKey, OWNER_KEY, partKey, uploadDir } from './keys.ts'
import { RemoteIndex, type RemotePiece } from './remote-index.ts'

export type ObjectReader = Pick<ObjectStore, 'url' | 'get' | 'list'>

/** Adjacent pieces and their bytes, which are not verified yet. */
export interface RemoteSpan {
  readonly pieces: readonly RemotePiece[]
  readonly bytes: Uint8Array
}

export function bytesOfPieces(pieces: readonly RemotePiece[]): number {
  return pieces.reduce((sum, { bytes }) => sum + bytes, 0)
}

export class RemoteSegment {
  readonly dir: string
  private readonly store: ObjectReader
  private readonly ref: SegmentRef

  constructor(store: ObjectReader, key: SegmentKey, uploadId: string) {
    this.store = store
    this.ref = segmentRefOf(key)
    this.dir = uploadDir(key, uploadId)
  }

  async loadIndex(): Promise<RemoteIndex> {
    const key = indexKey(this.dir)
    const index = RemoteIndex.decode(this.ref, await this.get(key))
    if (typeof index === 'string') throw this.damaged(key, index)
    return index
  }

  /** Like `RemoteIndex.find`, for an offset that the metadata places in this segment. */
  piecesAt(
    index: RemoteIndex,
    partition: number,
    offset: number,
    maxBytes: number,
  ): readonly RemotePiece[] {
    const pieces = index.find(partition, offset, maxBytes)
    if (pieces.length > 0) return pieces
    throw this.damaged(indexKey(this.dir), `it lacks offset ${offset} of partition ${partition}`)
  }

  async loadSpan(pieces: readonly RemotePiece[]): Promise<RemoteSpan> {
    const { part, at } = pieces[0] as RemotePiece
    const key = partKey(this.dir, part)
    const range = { from: at, bytes: bytesOfPieces(pieces) }
    const bytes = await this.get(key, range)
    if (bytes.length !== range.bytes) throw this.damaged(key, 'it is too short')
    return { pieces, bytes }
  }

  /** The entries of one of the span's pieces, as views of its bytes. */
  entriesOf({ pieces, bytes }: RemoteSpan, piece: RemotePiece): readonly Entry[] {
    const start = (pieces[0] as RemotePiece).at
    const from = piece.at - start
    const entries: Entry[] = []
    const bad = readPiece(this.ref, piece, bytes, from, from + piece.bytes, entries)
    const last = entries.at(-1)
    const key = partKey(this.dir, piece.part)
    if (bad !== undefined) throw this.damaged(key, `at byte ${start + bad.at}, ${bad.reason}`)
    if (last === undefined || last.baseOffset + last.recordCount !== piece.nextOffset)
      throw this.damaged(key, `at byte ${piece.at}, the entries do not match the index`)
    return entries
  }

  private async get(key: string, range?: ByteRange): Promise<Uint8Array> {
    try {
      return await this.store.get(key, range)
    } catch (error) {
      if (isNotFound(error)) throw this.damaged(key, 'it is missing')
      throw error
    }
  }

  private damaged(key: string, why: string): EastGuardError {
    return damagedObject(this.store, key, why)
  }
}

export function isNotFound(error: unknown): boolean {
  return error instanceof ObjectStoreError && error.fault === 'not-found'
}

export function damagedObject(
  { url }: Pick<ObjectStore, 'url'>,
  key: string,
  why: string,
): EastGuardError {
  const message = `${OBJECT_PROBLEM}${key} in ${url} is damaged: ${why}`
  const hint = 'see docs/operate/object-storage.md#damage'
  const error = new EastGuardError('DAMAGED', message, { detail: { key }, hint })
  // Thousands of these are kept until a repair. Until its stack is read, an error also keeps the
  // closures of its callers, and with them the object's bytes.
  void error.stack
  return error
}

/**
 * For a read that has failed for good. If the store answers another, the object is read once more, and
 * counts as damaged if that fails too, as when it is denied or archived.
 */
export async function getAfterFailure(
  store: ObjectReader,
  key: string,
  range: ByteRange | undefined,
  failure: unknown,
): Promise<Uint8Array> {
  if (!(failure instanceof ObjectStoreError) || isNotFound(failure)) throw failure
  await store.get(OWNER_KEY).catch(() => Promise.reject(failure))
  return await store.get(key, range).catch((error: unknown) => {
    if (!(error instanceof ObjectStoreError) || isNotFound(error)) throw error
    throw damagedObject(
      store,
      key,
      `requests for it fail, though the store answers others: ${error.message}`,
    )
  })
}

export function isDamage(error: unknown): error is EastGuardError {
  return error instanceof EastGuardError && error.code === 'DAMAGED'
}

/** The key in an error of `damagedObject`. */
export function damagedKey({ detail }: EastGuardError): string {
  return String(detail['key'])
}

/** Whether the objects in an upload's directory are those that the metadata describes. */
export function isComplete(upload: Upload, objects: readonly ListedObject[]): boolean {
  const parts = objects.filter(({ key }) => !key.endsWith('/index'))
  return (
    parts.length === upload.parts &&
    objects.length === upload.parts + 1 &&
    parts.reduce((sum, { bytes }) => sum + bytes, 0) === upload.bytes
  )
}
