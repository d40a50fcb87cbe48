// The rates of an object store without a broker, in bytes per second.

import { randomBytes } from 'node:crypto'
import { forEachConcurrently } from '../../src/base/concurrently.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { listAll } from '../../src/storage/remote/keys.ts'

/** The size of an upload's parts. */
const OBJECT_BYTES = 8 * 1024 * 1024
const OBJECTS_MAX = 32
const IN_FLIGHT = 4

/** Writes up to `bytes`, and removes them again. */
export async function probeStoreWrite(store: ObjectStore, bytes: number): Promise<number> {
  const object = randomBytes(OBJECT_BYTES)
  const length = Math.min(OBJECTS_MAX, Math.ceil(bytes / OBJECT_BYTES))
  const keys = Array.from({ length }, (_, n) => `probe/${n}`)
  const beganMs = performance.now()
  await forEachConcurrently(keys, IN_FLIGHT, (key) => store.put(key, object))
  const ms = performance.now() - beganMs
  await store.remove(keys)
  return (length * OBJECT_BYTES * 1000) / ms
}

/** Reads every object below the directory. */
export async function probeStoreRead(store: ObjectStore, directory: string): Promise<number> {
  const keys: string[] = []
  for await (const { key } of listAll(store, directory)) keys.push(key)
  let bytes = 0
  const beganMs = performance.now()
  await forEachConcurrently(keys, IN_FLIGHT, async (key) => {
    const { length } = await store.get(key)
    bytes += length
  })
  return (bytes * 1000) / (performance.now() - beganMs)
}
