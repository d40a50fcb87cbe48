// The position of a trim or a reset in a request's body.

import * as z from 'zod'
import type { TrimPosition } from '../../model/plan/trim.ts'

type Position<Preview> =
  | Exclude<TrimPosition, { previewed: unknown }>
  | { readonly previewed: Preview }

export const NATURAL: z.ZodType<number> = z.int().min(0)

/** A dry run's response, of which only the fields of `partition` are needed. */
export interface Previewed<Partition> {
  readonly topicId: string
  readonly partitions: readonly Partition[]
}

/** Stops at the first invalid item, because an issue for each would take far more memory than the body. */
export function listOf<Item>(item: z.ZodType<Item>): z.ZodType<Item[]> {
  return z.preprocess((value) => {
    const invalid = Array.isArray(value)
      ? value.findIndex((each) => !item.safeParse(each).success)
      : -1
    return invalid < 0 ? value : (value as unknown[]).slice(0, invalid + 1)
  }, z.array(item))
}

export function positionWith<Partition>(
  partition: z.ZodType<Partition>,
): z.ZodType<Position<Previewed<Partition>>> {
  const offsets = listOf(z.strictObject({ partition: NATURAL, offset: NATURAL }))
  const partitions = listOf(partition)
  return z
    .union(
      [
        z.enum(['earliest', 'latest']),
        z.strictObject({ timestamp: NATURAL }),
        z.strictObject({ offset: NATURAL }),
        z.strictObject({
          offsets: offsets.refine((all) => all.length > 0, 'name one or more partitions'),
        }),
        z.strictObject({ previewed: z.object({ topicId: z.string(), partitions }) }),
      ],
      'expected "earliest", "latest", {"timestamp": ms}, {"offset": n}, {"offsets": [{"partition", "offset"}]} or {"previewed": the response of a dry run}',
    )
    .transform((at) =>
      typeof at === 'object' && 'timestamp' in at ? { timestampMs: at.timestamp } : at,
    )
}
