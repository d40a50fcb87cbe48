// The `onUnreadable` option: what a consumer does at an undecodable batch or at lost records.

import { decompressionLimit } from '../../base/compression/budget.ts'
import { exceedsLimit } from '../../base/compression/refusal.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import { batchEndOffset } from '../../model/batch/decode.ts'
import { baseOffset, batchCrcMatches } from '../../model/batch/header.ts'
import type { ClientLog, UnreadableRecords } from '../api.ts'
import { isMissingAddon } from './batch-decoder.ts'
import type { FetchedBatch } from './feed.ts'
import type { ConsumerSettings } from './settings.ts'

const HINT = "set the consumer's onUnreadable option to skip them, or start at detail.nextOffset"
const LOST_HINT = `read them with isolation: 'read-uncommitted' in case only the outcome was lost; otherwise ${HINT}`

/** Reports the undelivered rest of `taken`. Resolves if it is to be skipped, else rejects. */
export async function reportUnreadable(
  { topic, onUnreadable }: ConsumerSettings,
  log: Pick<ClientLog, 'warn'>,
  taken: FetchedBatch,
  cause: unknown,
): Promise<void> {
  if (isMissingAddon(cause)) throw cause
  // After a CRC mismatch the batch's offsets cannot be trusted, and another read may succeed.
  if (taken.batch !== undefined && !batchCrcMatches(taken.batch)) throw cause
  const unreadable = describe(topic, taken, cause)
  const { error } = unreadable
  if (onUnreadable === 'error') throw error
  if (onUnreadable === 'skip')
    log.warn(`skipped ${error.message}`, {
      topic,
      partition: unreadable.partition,
      code: error.code,
    })
  else await onUnreadable(unreadable)
}

function describe(topic: string, taken: FetchedBatch, cause: unknown): UnreadableRecords {
  const { batch } = taken
  const { partition, position } = taken.from
  const lost = batch === undefined
  const offset = lost ? position : Math.max(position, baseOffset(batch))
  const nextOffset = lost ? taken.nextOffset : batchEndOffset(batch)
  let reason = lost
    ? 'the records, or the outcome of their transactions, were lost'
    : messageOf(cause)
  if (exceedsLimit(cause)) reason = `the batch exceeds ${decompressionLimit()}`
  const where = `offsets ${offset} to ${nextOffset - 1} of '${topic}', partition ${partition}`
  const message = `${where}: ${reason}; the next offset that can be read is ${nextOffset}`
  const detail = { topic, partition, offset, nextOffset }
  const code = lost ? 'RECORDS_LOST' : 'DECODE_FAILED'
  const hint = lost ? LOST_HINT : HINT
  return { ...detail, error: new EastGuardError(code, message, { cause, detail, hint }) }
}
