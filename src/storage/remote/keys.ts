// The object keys of uploaded segments:
//
//   segments/<topic id>/<range>-<storage number>-<upload id>/000000, 000001, ... and index
//   damaged/<topic id>/<range>-<storage number>-<upload id>, while one of those cannot be read

import type { TopicId } from '../../model/ids.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { ListedObject, ObjectStore } from '../../ports/object-store.ts'

/** Names the store's cluster. */
export const OWNER_KEY = 'cluster.json'
export const SEGMENTS_DIR = 'segments/'
export const DAMAGED_DIR = 'damaged/'

const UPLOAD_KEY = /^(segments\/([0-9a-f]{32})\/(\d+)-(\d+)-(r?[0-9a-f]{16})\/)(?:\d+|index)$/

export interface UploadLocation {
  readonly key: SegmentKey
  readonly id: string
  readonly dir: string
}

export function topicDir(topicId: TopicId): string {
  return `${SEGMENTS_DIR}${topicId}/`
}

export function uploadDir({ topicId, range, segment }: SegmentKey, id: string): string {
  return `${topicDir(topicId)}${range}-${segment}-${id}/`
}

export function partKey(dir: string, part: number): string {
  return `${dir}${String(part).padStart(6, '0')}`
}

export function indexKey(dir: string): string {
  return `${dir}index`
}

/** Undefined for a key that no broker wrote. */
export function uploadOfKey(objectKey: string): UploadLocation | undefined {
  const [, dir, topicId, range, segment, id] = UPLOAD_KEY.exec(objectKey) ?? []
  if (dir === undefined || id === undefined) return undefined
  const key = { topicId: topicId as TopicId, range: Number(range), segment: Number(segment) }
  return { key, id, dir }
}

export function uploadLocation(key: SegmentKey, id: string): UploadLocation {
  return { key, id, dir: uploadDir(key, id) }
}

export function uploadOfDir(dir: string): UploadLocation | undefined {
  return uploadOfKey(indexKey(dir))
}

export function damageKey(dir: string): string {
  return `${DAMAGED_DIR}${dir.slice(SEGMENTS_DIR.length, -1)}`
}

export function uploadOfDamageKey(objectKey: string): UploadLocation | undefined {
  return uploadOfDir(`${SEGMENTS_DIR}${objectKey.slice(DAMAGED_DIR.length)}/`)
}

/** All objects below a directory, in the order of their keys. */
export async function* listAll(
  store: Pick<ObjectStore, 'list'>,
  directory: string,
): AsyncGenerator<ListedObject> {
  let after: string | undefined
  for (;;) {
    const { objects, more } = await store.list(directory, after)
    yield* objects
    if (!more) return
    after = objects.at(-1)?.key
  }
}
