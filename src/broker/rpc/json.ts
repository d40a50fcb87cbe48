// JSON bodies, for calls with small values. A body of another shape is refused, and unknown
// properties are dropped, so a later release can add some.

import * as z from 'zod'
import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { Truncated } from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'

const ID = z.string().regex(/^[0-9a-f]{32}$/)
export const JSON_TOPIC_ID = ID as unknown as z.ZodType<TopicId>
export const JSON_NODE_ID = ID as unknown as z.ZodType<NodeId>

export function json<T>(shape: z.ZodType<T>): s.Schema<T> {
  return s.convert(s.blob, {
    encode: (value) => utf8(JSON.stringify({ value })),
    decode(bytes) {
      const parsed = shape.safeParse(valueIn(bytes))
      if (parsed.success) return parsed.data
      throw new Truncated(`unexpected JSON: ${z.prettifyError(parsed.error)}`)
    },
  })
}

function valueIn(bytes: Uint8Array): unknown {
  try {
    return (JSON.parse(fromUtf8(bytes)) as { value?: unknown }).value
  } catch (cause) {
    throw new Truncated('the body is not a JSON object', { cause })
  }
}
