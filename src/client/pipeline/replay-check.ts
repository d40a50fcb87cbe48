// Checks the records that a pipeline transforms again against what its output topic has stored.
//
// Each output partition remembers the last output that it got from an input partition. If that came
// from a record at or after the committed offset, the transform must send the same output there again.
// Otherwise the topic would store some outputs twice and drop others.

import { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import type { Deadline } from '../../base/timing.ts'
import type { StoredOutput } from '../../model/group/source-span.ts'
import type { TopicId } from '../../model/ids.ts'
import { findOutputs } from '../../wire/native/groups.ts'
import type { ConsumerRecord } from '../api.ts'
import type { OwnedPartition } from '../group/owned-partition.ts'
import type { Cluster } from '../network/cluster.ts'
import type { Output } from './output-writer.ts'

const GUIDE = 'docs/develop/transactions.md#replaying'

/** `input` is an index into `partitions`. Empty if the broker is of release 0.5.0. */
export async function storedOutputs(
  cluster: Cluster,
  { group, output }: { readonly group: string; readonly output: TopicId },
  partitions: readonly OwnedPartition[],
  deadline: Deadline,
): Promise<readonly StoredOutput[]> {
  const inputs = partitions.map(({ topicId, partition, position }) => ({
    topicId,
    partition,
    offset: position,
  }))
  const what = `looking up the stored outputs of group '${group}'`
  try {
    return (await cluster.call(what, findOutputs, { group, output, inputs }, deadline)).outputs
  } catch (error) {
    if (hasCode(error, 'UNKNOWN_OPERATION')) return []
    throw error
  }
}

export function checkReplay(
  { topic, partition, offset }: ConsumerRecord,
  outputs: readonly Output[],
  stored: readonly StoredOutput[],
): void {
  for (const before of stored) {
    const now = outputs[before.index]?.partition
    if (now === before.partition) continue
    const change = now === undefined ? 'is missing' : `goes to partition ${now}`
    throw new EastGuardError(
      'INVALID_ARGUMENT',
      `the transform is not deterministic: output ${before.index} of offset ${offset} of ${topic}/${partition} was stored in partition ${before.partition}, and ${change} this time, so outputs would be repeated or dropped`,
      {
        hint: `derive the keys and the number of outputs only from the input record; if the transform was changed, let the earlier one catch up first, or see ${GUIDE}`,
        detail: { topic, partition, offset },
      },
    )
  }
}

/** For a group that has lost its offsets, as by a deletion. */
export function alreadyStored(
  group: string,
  { topic, partition, position }: OwnedPartition,
  lastOffset: number,
): EastGuardError {
  return new EastGuardError(
    'INVALID_ARGUMENT',
    `the pipeline would start at offset ${position} of ${topic}/${partition}, but its output topic has what group '${group}' made of the records up to offset ${lastOffset}, and would drop their outputs`,
    {
      hint: `to write them again, use a new group name; to continue, reset the group's offsets past them (${GUIDE})`,
      detail: { topic, partition, offset: lastOffset + 1 },
    },
  )
}
