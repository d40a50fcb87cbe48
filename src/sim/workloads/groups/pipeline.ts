// A pipeline that turns each input record into a dead letter or up to two output records, and the
// check of its results. Each output is stored once and in order, and each dead letter at least once,
// unless the input was removed before the pipeline could repeat it.

import { fromUtf8 } from '../../../base/bytes.ts'
import type { Client } from '../../../client/api.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { GroupPlan } from '../../checkers/group-history.ts'
import { idOf, type TopicHistory, type Write } from '../../checkers/topic-history.ts'
import { connectClient, retry } from '../client.ts'
import { DEAD_LETTER_TOPIC, OUTPUT_TOPIC } from '../plan.ts'
import type { CombinedContext } from '../workload.ts'
import { type Workload } from '../workload.ts'
import type { Member, MemberOptions } from './group.ts'
import { groupOptions } from './native-member.ts'

const CAUSES = ['retention', 'compaction'] as const

const FAILS_EVERY = 23

function fails({ id }: Write): boolean {
  return id % FAILS_EVERY === 0
}

/** A dead letter is known by the id of its input. */
function outputsOf(write: Write): string[] {
  const { id } = write
  if (fails(write)) return [String(id)]
  return Array.from({ length: id % 3 }, (_, index) => `${id}.${index}`)
}

export class PipelineOutput implements Workload {
  private readonly context: CombinedContext
  private readonly client: Client
  private readonly plan: GroupPlan
  private readonly input: TopicHistory
  /** When each input was last passed to the transform. */
  private readonly transformedMs = new Map<Write, number>()

  constructor(context: CombinedContext, client: Client, plan: GroupPlan) {
    this.context = context
    this.client = client
    this.plan = plan
    this.input = context.topic(plan.topics[0] as string)
  }

  member(options: MemberOptions): Member {
    const { context, host, ports, historyOf, work } = options
    const client = connectClient(context, host, ports)
    const pipeline = client.pipeline({
      input: groupOptions(options),
      output: { topic: OUTPUT_TOPIC },
      deadLetterTopic: DEAD_LETTER_TOPIC,
      transform: async (record) => {
        const write = historyOf(record.topic).onReceived(record)
        this.transformedMs.set(write, context.nowMs())
        await work()
        if (fails(write)) throw new Error('the record is invalid')
        return outputsOf(write).map((value) => ({ key: value, value }))
      },
    })
    return {
      run: () => pipeline.run().then(() => client.close()),
      close: () => void pipeline.close(),
    }
  }

  async pending(): Promise<undefined> {
    const { context, input, plan } = this
    const stored = await retry(context, () => this.readOutput())
    context.count('pipeline outputs', stored.size)
    for (const partition of input.partitions) {
      /** When the pipeline last moved on to a later record. */
      let passedMs: number | undefined
      for (const write of input.between(partition, 0, Infinity).reverse()) {
        const outputs = outputsOf(write)
        const transformedMs = this.transformedMs.get(write)
        if (transformedMs === undefined || outputs.length === 0) continue
        if (outputs.every((output) => stored.has(output))) passedMs = transformedMs
        else if (!(passedMs === undefined && exempt('unfinished-pipeline'))) {
          const reader = `the output of pipeline ${plan.name}`
          input.gaps.push({
            reader,
            atMs: passedMs ?? transformedMs,
            causes: CAUSES,
            writes: () => [write],
          })
        }
      }
    }
    return undefined
  }

  private async readOutput(): Promise<Set<string>> {
    const { context, input } = this
    const stored = new Set<string>()
    /** By output partition and input partition. */
    const lastOffsets = new Map<string, number>()
    for await (const record of this.client.consumer({ topic: OUTPUT_TOPIC, stopAtEnd: true })) {
      const output = fromUtf8(record.value ?? new Uint8Array(0))
      const { partition, offset = -1 } = input.writes[Number.parseInt(output, 10)] ?? {}
      const path = `${record.partition} ${partition}`
      if (stored.has(output)) context.violation(`the pipeline output ${output} is stored twice`)
      else if (offset < (lastOffsets.get(path) ?? 0))
        context.violation(`the pipeline output ${output} is out of order`)
      stored.add(output)
      lastOffsets.set(path, offset)
    }
    const letters = this.client.consumer({ topic: DEAD_LETTER_TOPIC, stopAtEnd: true })
    for await (const letter of letters) stored.add(String(idOf(letter)))
    return stored
  }
}
