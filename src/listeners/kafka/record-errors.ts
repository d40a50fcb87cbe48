// Names the records for which a batch was refused, so that a producer can tell them from the rest.

import { runStepsYielding, type Steps } from '../../base/steps.ts'
import { RecordReader, recordsSection } from '../../model/batch/decode.ts'
import { batchCodec, batchFault } from '../../model/batch/header.ts'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'
import { isCompacted } from '../../model/topic/policy.ts'
import { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import type { RecordError } from './errors.ts'
import type { KafkaClientSession } from './handler.ts'
import type { PartitionWrite } from './produce-pipeline.ts'

/** Per request. A client fails the unlisted records of a batch too, with a general error. */
const RECORD_ERRORS_MAX = 1000
const RECORD_ERROR_BYTES = 160
const NO_KEY = 'the topic is compacted, so a record needs a key'

/** Adds the records without a key to the failures of writes to compacted topics. */
export async function addRecordErrors(
  session: KafkaClientSession,
  writes: readonly PartitionWrite[],
): Promise<void> {
  const charge = session.responseCharge
  let left = RECORD_ERRORS_MAX
  for (const write of writes) {
    const { failed, view, batch } = write
    if (failed?.errorCode !== KAFKA_ERROR.INVALID_RECORD || view === undefined) continue
    if (!isCompacted(view.policy) || batchFault(batch, BATCH_BYTES_MAX) !== undefined) continue
    // Records that cannot be decoded are the reason for the failure, which its message gives.
    const recordErrors = await findKeyless(session, batch, left).catch(() => [])
    if (!charge.tryCover(charge.bytes + recordErrors.length * RECORD_ERROR_BYTES)) return
    write.failed = { recordErrors, ...failed }
    left -= recordErrors.length
    if (left === 0) return
  }
}

async function findKeyless(
  { broker, ports }: KafkaClientSession,
  batch: Uint8Array,
  limit: number,
): Promise<RecordError[]> {
  const codec = batchCodec(batch) ?? 'none'
  if (codec === 'none')
    return await runStepsYielding(keyless(new RecordReader(batch), limit), ports.clock)
  return await broker.memory.decompression.run(async (bytesMax) => {
    const records = await ports.compute.decompress(
      codec,
      recordsSection(batch),
      Math.min(bytesMax, BATCH_BYTES_MAX),
    )
    return await runStepsYielding(keyless(new RecordReader(batch, records), limit), ports.clock)
  })
}

function* keyless(reader: RecordReader, limit: number): Steps<RecordError[]> {
  const errors: RecordError[] = []
  for (let batchIndex = 0; errors.length < limit; batchIndex++) {
    const record = reader.skim()
    if (record === undefined) break
    if (record.key === null) errors.push({ batchIndex, batchIndexErrorMessage: NO_KEY })
    if (reader.shouldYield()) yield
  }
  return errors
}
