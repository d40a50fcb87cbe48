// The query parameters that select and decode records.

import { Buffer } from 'node:buffer'
import * as z from 'zod'
import type { TopicView } from '../../model/topic/metadata.ts'
import type { ReadTopic } from './fetch-entries.ts'
import { partitionsOf } from './offsets.ts'
import { invalid } from './responses.ts'
import { wholeNumber } from './validation.ts'

const SWITCH = z.stringbool({ truthy: ['true'], falsy: ['false'] }).default(false)

export interface RecordQuery {
  readonly partition?: number | undefined
  readonly offset?: number | undefined
  readonly last?: number | undefined
  readonly key?: string | undefined
  readonly keyBase64?: string | undefined
  readonly contains: string
  readonly ignoreCase: boolean
  readonly searchHeaders: boolean
  readonly decode: boolean
  readonly skipLost: boolean
  readonly isolation: 'read-committed' | 'read-uncommitted'
}

export const RECORD_QUERY: { [Name in keyof RecordQuery]-?: z.ZodType<RecordQuery[Name]> } = {
  partition: wholeNumber(0).optional().describe('Default: all partitions.'),
  offset: wholeNumber(0).optional().describe('Start at this offset of `partition`.'),
  last: wholeNumber(1)
    .optional()
    .describe('Start this many records before the end of each partition.'),
  key: z.string().optional().describe('Only records with exactly this key.'),
  keyBase64: z.base64().optional().describe('Like `key`, for a key that is not text.'),
  contains: z
    .string()
    .max(200)
    .default('')
    .describe('Only records with this text in the key or value.'),
  ignoreCase: SWITCH.describe('With `true`, `contains` ignores case.'),
  searchHeaders: SWITCH.describe('With `true`, `contains` also searches header names and values.'),
  decode: SWITCH.describe(
    'With `true` and `schema_registry_url`, adds the JSON of records that name a schema. `contains` searches it too.',
  ),
  skipLost: SWITCH.describe(
    'With `true`, lost offsets are listed in `lost` and do not fail the page.',
  ),
  isolation: z
    .enum(['read-committed', 'read-uncommitted'])
    .default('read-committed')
    .describe('`read-uncommitted` also returns the records of open and aborted transactions.'),
}

export function keyOf({ key, keyBase64 }: RecordQuery): Uint8Array | undefined {
  if (keyBase64 === undefined) return key === undefined ? undefined : Buffer.from(key)
  if (key === undefined) return Buffer.from(keyBase64, 'base64')
  throw invalid('give only one of key and keyBase64', 'each of them sets the key')
}

export function readTopicOf({ topicId }: TopicView, { isolation }: RecordQuery): ReadTopic {
  return { topicId, isolation: isolation === 'read-committed' ? 'committed' : 'uncommitted' }
}

/** The partitions to read. An `offset` allows only one. */
export function queriedPartitions(topic: TopicView, query: RecordQuery): readonly number[] {
  const partitions = partitionsOf(topic, query.partition)
  if (query.offset === undefined || partitions.length === 1) return partitions
  throw invalid('an offset needs a partition', 'add a parameter such as partition=0')
}
