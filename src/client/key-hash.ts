import { xxh32 } from '../base/checksum.ts'
import type { Data } from './api.ts'
import { dataBytes } from './producer/record.ts'
import { invalidType } from './validation/arguments.ts'

/** The hash that `keySpan` filters by: xxh32 with seed 0. Throws INVALID_ARGUMENT. */
export function keyHash(key: Data): number {
  const bytes = dataBytes('key', key)
  if (bytes === null) throw invalidType('key', key, 'a record without a key has no hash')
  return xxh32(bytes)
}
