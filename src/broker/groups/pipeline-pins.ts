// Preserves a pipeline's output partition count through offset resets and group expiry. The count is
// stored in the commit metadata; see model/group/output-pin.ts. Also refuses a reset whose replay the
// output topic would drop.

import { groupBy } from '../../base/collections/maps.ts'
import { EastGuardError } from '../../base/errors.ts'
import { deadlineIn, within } from '../../base/timing.ts'
import { type GroupState, positionOf } from '../../core/offsets/rules.ts'
import type { OffsetCommit } from '../../model/group/offsets.ts'
import { encodePin, type OutputPin, pinOf } from '../../model/group/output-pin.ts'
import { lastOffsetOf } from '../../model/group/source-span.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import type { OffsetQuery } from '../api/records.ts'
import type { FoundOffset } from '../read/time-search.ts'
import type { OutputPositions } from './output-positions.ts'
import { PIPELINE_LOOKUP_MS } from './timings.ts'

/** A pipeline has one output at a time. Any client can commit pins, and each topic costs a lookup. */
const OUTPUTS_MAX = 8

export interface PinDependencies {
  readonly ports: { readonly clock: Clock }
  /** On any broker. */
  findOffsets(queries: readonly OffsetQuery[]): Promise<readonly (FoundOffset | EastGuardError)[]>
}

export function pinnedOutputs({ positions }: GroupState): TopicId[] {
  const ids = new Set(
    [...positions.values()].flatMap((each) => pinOf(each.metadata)?.topicId ?? []),
  )
  return [...ids].slice(0, OUTPUTS_MAX)
}

/** A reset may move back only over records that have no stored outputs, as after one that skipped them. */
export async function checkRewind(
  state: GroupState | undefined,
  resets: readonly OffsetCommit[],
  outputs: OutputPositions,
): Promise<void> {
  if (state === undefined) return
  const { group } = state.header
  const rewinds = resets.filter((reset) => reset.offset < positionOf(state, reset).offset)
  const byOutput = groupBy(rewinds, (reset) => pinOf(positionOf(state, reset).metadata)?.topicId)
  for (const output of pinnedOutputs(state)) {
    const inputs = byOutput
      .get(output)
      ?.map((each) => ({ ...each, offset: Math.max(0, each.offset) }))
    if (inputs === undefined) continue
    const stored = await outputs.find({ group, output, inputs })
    const [first] = stored
    if (first === undefined) continue
    const { partition } = inputs[first.input] as OffsetCommit
    const last = lastOffsetOf(stored.filter(({ input }) => input === first.input))
    throw new EastGuardError(
      'INVALID_ARGUMENT',
      `group '${group}' belongs to a pipeline whose output topic would drop this replay: it has the outputs of partition ${partition} up to offset ${last}`,
      {
        hint: 'to write the outputs again, give the pipeline a new group name, and reset that group (docs/develop/transactions.md#replaying)',
      },
    )
  }
}

/**
 * A reset keeps the pins, unless it sets other metadata. If the group is at the end of its input and
 * stays there, their counts are erased: that is how a pipeline starts to use added partitions.
 */
export async function withPins(
  state: GroupState | undefined,
  resets: readonly OffsetCommit[],
  deps: PinDependencies,
): Promise<readonly OffsetCommit[]> {
  const pins = new Map<OffsetCommit, OutputPin>()
  let isMoved = false
  for (const reset of resets) {
    const { offset, metadata } = positionOf(state, reset)
    const pin = reset.metadata === '' ? pinOf(metadata) : undefined
    if (pin === undefined) continue
    pins.set(reset, pin)
    isMoved ||= offset !== reset.offset
  }
  if (pins.size === 0) return resets
  const keepsCount = isMoved || !(await areAtEnd([...pins.keys()], deps))
  return resets.map((reset) => {
    const pin = pins.get(reset)
    if (pin === undefined) return reset
    return { ...reset, metadata: encodePin(keepsCount ? pin : { ...pin, partitions: 0 }) }
  })
}

/** Whether no record follows any of the offsets. Rejects with NOT_READY. */
export async function areAtEnd(
  resets: readonly OffsetCommit[],
  deps: PinDependencies,
): Promise<boolean> {
  const { clock } = deps.ports
  // The high watermark, because a pipeline may read uncommitted records.
  const query = { at: 'latest', isolation: 'uncommitted' } as const
  const lookup = deps.findOffsets(
    resets.map(({ topicId, partition }) => ({ topicId, partition, ...query })),
  )
  const ends = await within(
    clock,
    deadlineIn(clock, PIPELINE_LOOKUP_MS),
    'the lookup',
    lookup,
    () => unknownEnd('a leader does not answer'),
  )
  return ends.every((end, i) => {
    if (end instanceof EastGuardError) throw unknownEnd(end.message)
    // Trailing transaction markers have no outputs.
    return (end.recordsEnd ?? end.offset) <= (resets[i] as OffsetCommit).offset
  })
}

/** The lookup's own code could be taken for the coordinator's. */
function unknownEnd(why: string): EastGuardError {
  return new EastGuardError('NOT_READY', `the end of the group's input is unknown: ${why}`)
}
