// Asks the leaders of a pipeline's output topic how far they have stored the outputs of its input.
// The answers only detect mistakes, so one that misses a position because of a split or a lagging
// leader does no harm.

import { groupBy } from '../../base/collections/maps.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import * as s from '../../base/schema.ts'
import { SOURCES_SECTION } from '../../core/producers/source-positions.ts'
import {
  OUTPUTS_QUERY,
  type OutputsQuery,
  STORED_OUTPUTS,
  type StoredOutput,
  sourceName,
} from '../../model/group/source-span.ts'
import type { NodeId } from '../../model/ids.ts'
import type { LeaderWatch } from '../forwarding/leader-watch.ts'
import { needsBarrier, passBarrier } from '../range/barrier.ts'
import type { Uses } from '../rpc/service-parts.ts'
import { PIPELINE_LOOKUP_MS } from './timings.ts'

const RANGE_OUTPUTS = {
  name: 'offsets.rangeOutputs',
  bulk: true as const,
  request: s.struct({ firstPartitions: s.list(s.u32), ...OUTPUTS_QUERY }),
  response: STORED_OUTPUTS,
}

interface Dependencies extends Uses<'metadata' | 'calls' | 'runtimes'> {
  readonly leaders: LeaderWatch
}

export class OutputPositions {
  private readonly deps: Dependencies

  constructor(deps: Dependencies) {
    this.deps = deps
    deps.calls.register(RANGE_OUTPUTS, async ({ firstPartitions, ...query }) =>
      (await Promise.all(firstPartitions.map((first) => this.findInRange(first, query)))).flat(),
    )
  }

  /** Empty if the output topic does not exist. Rejects with NOT_READY. */
  async find(query: OutputsQuery): Promise<StoredOutput[]> {
    const { metadata, calls, leaders } = this.deps
    await leaders.settle({ topicId: query.output })
    const topic = await metadata.load({ topicId: query.output })
    if (topic === undefined) return []
    const byLeader = groupBy(topic.active, ({ segments }) => segments.at(-1)?.replicas[0] as NodeId)
    const answers = Array.from(byLeader, ([leader, ranges]) => {
      const request = { firstPartitions: ranges.map((range) => range.firstPartition), ...query }
      const partitions = request.firstPartitions.map((partition) => ({
        topicId: query.output,
        partition,
      }))
      return calls
        .call(
          leader,
          RANGE_OUTPUTS,
          request,
          PIPELINE_LOOKUP_MS,
          leaders.failedOver(leader, partitions),
        )
        .catch((error: unknown) => {
          // A broker of release 0.5.0.
          if (hasCode(error, 'UNKNOWN_OPERATION')) return []
          const why = `a leader of the pipeline's output topic does not answer: ${messageOf(error)}`
          throw new EastGuardError('NOT_READY', why, { cause: error })
        })
    })
    return (await Promise.all(answers)).flat()
  }

  private async findInRange(
    firstPartition: number,
    { group, output, inputs }: OutputsQuery,
  ): Promise<StoredOutput[]> {
    const { runtimes, metadata } = this.deps
    const leader = runtimes.get(output)?.leaderOf(firstPartition)
    const error = leader && needsBarrier(leader) ? await passBarrier(metadata, leader) : undefined
    if (error !== undefined) throw error
    const replica = runtimes.get(output)?.leaderOf(firstPartition)?.replica
    await replica?.ensureLoaded()
    if (replica?.state === undefined)
      throw new EastGuardError('NOT_READY', 'its leader is changing')
    const bySource = new Map(
      inputs.map((each, input) => [sourceName(group, each), { input, each }]),
    )
    const found: StoredOutput[] = []
    for (const [partition, section] of replica.state.sections.ofType(SOURCES_SECTION)) {
      for (const [source, position] of section.bySource) {
        const asked = bySource.get(source)
        if (asked !== undefined && position.offset >= asked.each.offset)
          found.push({ input: asked.input, partition, ...position })
      }
    }
    return found
  }
}
