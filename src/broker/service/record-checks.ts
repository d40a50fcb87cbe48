// Applies a topic's record rules to produced batches.

import type { DecompressionBudget } from '../../base/compression/budget.ts'
import { runStepsSync, runStepsYielding } from '../../base/steps.ts'
import { recordsSection } from '../../model/batch/decode.ts'
import {
  BATCH_HEADER_BYTES,
  type BatchFault,
  batchCodec,
  batchFault,
} from '../../model/batch/header.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { corruptBatch, hasRecordRules, recordFault } from '../../model/topic/record-rules.ts'
import { batchBytesMax } from '../../model/topic/stored-policy.ts'
import type { BrokerPorts } from '../common/options.ts'

export interface RecordCheckDeps {
  readonly ports: BrokerPorts
  readonly decompression: DecompressionBudget
}

export function isUncompressed(batch: Uint8Array): boolean {
  return batch.length < BATCH_HEADER_BYTES || batchCodec(batch) === 'none'
}

/** The batch must be uncompressed. */
export function checkRecordsSync(
  { ports }: RecordCheckDeps,
  topic: TopicView,
  batch: Uint8Array,
): BatchFault | undefined {
  return (
    batchFault(batch, batchBytesMax(topic.policy)) ??
    runStepsSync(recordFault(topic, batch, ports.clock.wall()))
  )
}

export async function checkRecords(
  { ports, decompression }: RecordCheckDeps,
  topic: TopicView,
  batch: Uint8Array,
): Promise<BatchFault | undefined> {
  const fault = batchFault(batch, batchBytesMax(topic.policy))
  if (fault !== undefined || !hasRecordRules(topic.policy)) return fault
  const { compute, clock } = ports
  const codec = batchCodec(batch) ?? 'none'
  const arrivedMs = clock.wall()
  return await decompression
    .run(async (maxBytes) => {
      const records =
        codec === 'none'
          ? undefined
          : await compute.decompress(codec, recordsSection(batch), maxBytes)
      return await runStepsYielding(recordFault(topic, batch, arrivedMs, records), clock)
    })
    .catch(corruptBatch)
}
