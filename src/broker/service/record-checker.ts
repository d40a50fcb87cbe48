// Applies a topic's record rules to produced batches. A compressed batch is checked asynchronously,
// and later batches of its partition wait behind it to keep their order.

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
import { MIB } from '../../model/topic/policy.ts'
import { corruptBatch, hasRecordRules, recordFault } from '../../model/topic/record-rules.ts'
import { batchBytesMax } from '../../model/topic/stored-policy.ts'
import type { BrokerPorts } from '../common/options.ts'
import type { ProduceRequest } from '../common/sinks.ts'

const QUEUED_BYTES_MAX = 64 * MIB
/** The memory of a queued check, apart from its batch. */
const OVERHEAD_BYTES = 512

type Verdict = BatchFault | undefined

export class RecordChecker {
  private readonly ports: BrokerPorts
  private readonly budget: DecompressionBudget
  private readonly commit: () => void
  /** The last queued check of each partition. */
  private readonly tails = new Map<string, Promise<void>>()
  private queuedBytes = 0

  constructor(ports: BrokerPorts, budget: DecompressionBudget, commit: () => void) {
    this.ports = ports
    this.budget = budget
    this.commit = commit
  }

  /** Also true while checks from before a policy change are queued. */
  applies({ policy, topicId }: TopicView, { partition, meetsRulesOf }: ProduceRequest): boolean {
    if (meetsRulesOf !== policy && hasRecordRules(policy)) return true
    return this.tails.size > 0 && this.tails.has(`${topicId}/${partition}`)
  }

  check(
    topic: TopicView,
    { partition, batch, sink }: ProduceRequest,
    done: (fault: Verdict) => void,
  ): void {
    const id = `${topic.topicId}/${partition}`
    const previous = this.tails.get(id)
    const isPlain = batch.length < BATCH_HEADER_BYTES || batchCodec(batch) === 'none'
    if (previous === undefined && isPlain) {
      return done(
        batchFault(batch, batchBytesMax(topic.policy)) ??
          runStepsSync(recordFault(topic, batch, this.ports.clock.wall())),
      )
    }
    if (this.queuedBytes >= QUEUED_BYTES_MAX && sink.isOrderedByArrival !== true) {
      return done({ code: 'TOO_MANY_REQUESTS', message: "the broker's produce queue is full" })
    }
    this.queuedBytes += batch.length + OVERHEAD_BYTES
    const tail = Promise.all([this.examine(topic, batch), previous]).then(([fault]) => {
      this.queuedBytes -= batch.length + OVERHEAD_BYTES
      if (this.tails.get(id) === tail) this.tails.delete(id)
      done(fault)
      this.commit()
    })
    this.tails.set(id, tail)
  }

  private async examine(topic: TopicView, batch: Uint8Array): Promise<Verdict> {
    const fault = batchFault(batch, batchBytesMax(topic.policy))
    if (fault !== undefined || !hasRecordRules(topic.policy)) return fault
    const { compute, clock } = this.ports
    const codec = batchCodec(batch) ?? 'none'
    const arrivedMs = clock.wall()
    return await this.budget
      .run(async (maxBytes) => {
        const records =
          codec === 'none'
            ? undefined
            : await compute.decompress(codec, recordsSection(batch), maxBytes)
        return await runStepsYielding(recordFault(topic, batch, arrivedMs, records), clock)
      })
      .catch(corruptBatch)
  }
}
