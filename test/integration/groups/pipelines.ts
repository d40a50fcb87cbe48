// A pipeline from `t` to `out` in the group `g`, and a check of its output.

import assert from 'node:assert/strict'
import type { Client } from '../../../src/client/api.ts'
import type { Pipeline } from '../../../src/client/pipeline/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { numbers } from '../../support/groups/records.ts'
import { values } from './support.ts'

/** Gives 0 to 2 outputs per input, and commits only when it closes. */
export function pipeline(client: Client, stopAtEnd: boolean, onRecord?: () => unknown): Pipeline {
  return client.pipeline({
    input: { group: 'g', topic: 't', stopAtEnd, autoCommitIntervalMs: 600_000 },
    output: { topic: 'out' },
    transform: async ({ partition, offset }) => {
      await onRecord?.()
      return outputsOf(partition, offset).map((value) => ({ key: value, value }))
    },
  })
}

function outputsOf(partition: number, offset: number): string[] {
  return numbers(offset % 3).map((index) => `${partition}:${offset}:${index}`)
}

export async function assertOnce(c: Cluster, partitions: number, records: number): Promise<void> {
  const expected = numbers(partitions).flatMap((p) =>
    numbers(records).flatMap((offset) => outputsOf(p, offset)),
  )
  assert.deepEqual((await values(c, 'out')).sort(), expected.sort())
}
