// Detects a copy of the cluster that uses the same store. A cluster that was started from a backup of
// the data directories has the same ids, and would take the other's newer objects for unused ones.
//
// Each pass of the collector takes the next number from the metadata and leaves it in the store. A
// number that the metadata has not reached, or one that is there twice, comes from a copy. Whoever
// sees that leaves a conflict mark, after which neither deletes anything.

import { toHex } from '../../../base/bytes.ts'
import { EastGuardError } from '../../../base/errors.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import type { Random } from '../../../ports/random.ts'
import { listAll } from '../../../storage/remote/keys.ts'
import type { MetadataLog } from '../../metadata/types.ts'
import { removeAll } from '../format/catalog.ts'

const MARKS_DIR = 'collections/'
const CONFLICT_KEY = `${MARKS_DIR}conflict`
const MARK = /^collections\/(\d+)-[0-9a-f]+$/

/** Rejects with OBJECT_STORE_MISCONFIGURED if nothing may be deleted. */
export async function markCollection(
  store: ObjectStore,
  metadata: Pick<MetadataLog, 'propose'>,
  random: Random,
): Promise<void> {
  const keys: string[] = []
  for await (const { key } of listAll(store, MARKS_DIR)) keys.push(key)
  if (keys.includes(CONFLICT_KEY)) throw sharedWithCopy(store)
  const marks = keys.filter((key) => MARK.test(key))
  const numbers = marks.map((key) => Number(MARK.exec(key)?.[1]))
  const seen = Math.max(0, ...numbers)
  const isRepeated = new Set(numbers).size < numbers.length
  const result = isRepeated ? undefined : await metadata.propose({ kind: 'CountCollection', seen })
  if (result === undefined || (!result.ok && result.code === 'METADATA_CONFLICT')) {
    await store.put(CONFLICT_KEY, new Uint8Array(0))
    throw sharedWithCopy(store)
  }
  if (!result.ok) throw new EastGuardError(result.code, result.message)
  const key = `${MARKS_DIR}${result.answer.collection}-${toHex(random.bytes(8))}`
  await store.put(key, new Uint8Array(0))
  await removeAll(store, marks)
}

function sharedWithCopy({ url }: ObjectStore): EastGuardError {
  return new EastGuardError(
    'OBJECT_STORE_MISCONFIGURED',
    `another copy of this cluster has used the object store ${url}, so nothing is deleted from it`,
    { hint: 'see docs/operate/object-storage.md#copies-of-a-cluster' },
  )
}
