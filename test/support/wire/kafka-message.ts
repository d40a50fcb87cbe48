// Seeded messages for any schema, with values that tend to be valid or at a boundary.

import { EMPTY } from '../../../src/base/bytes.ts'
import type { Prng } from '../../../src/base/prng.ts'
import {
  type ApiSchema,
  type Encodable,
  type StructSchema,
  ZERO_UUID,
} from '../../../src/wire/kafka/schema.ts'
import { gzipBatch } from '../batches.ts'

const SMALL = [-3, -2, -1, -1, 0, 0, 0, 1, 1, 2, 4]
const VALUES: Readonly<Record<string, readonly unknown[]>> = {
  int8: [...SMALL, -128, 127],
  int16: [...SMALL, -32_768, 32_767],
  int32: [...SMALL, -(2 ** 31), 2 ** 31 - 1],
  int64: [...SMALL, Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER],
  float64: [0, -1.5, 1e300],
  bool: [true, false],
  string: ['t', 't', 't', '', '1', 'retention.ms', '__proto__', 'é'.repeat(200)],
  uuid: [ZERO_UUID, 'f0'.repeat(16)],
  bytes: [EMPTY, Uint8Array.of(1, 2, 3)],
  records: [[], [gzipBatch()], [new Uint8Array(2000)]],
}

export function randomMessage(schema: StructSchema, random: Prng): Encodable<StructSchema> {
  const fields = Object.entries(schema).map(([name, field]) => {
    const [spec, struct] = typeof field === 'string' ? [field] : field
    const values = VALUES[/^\w*/.exec(spec)?.[0] ?? ''] ?? []
    const one = (): unknown =>
      struct === undefined ? values[random.below(values.length)] : randomMessage(struct, random)
    if (spec.includes('?') && random.below(2) === 0) return [name, null]
    return [name, spec.includes('[]') ? Array.from({ length: random.below(3) }, one) : one()]
  })
  return Object.fromEntries(fields)
}

export function versionsOf({ versions: [min, max] }: ApiSchema): number[] {
  return Array.from({ length: max - min + 1 }, (_, index) => min + index)
}
