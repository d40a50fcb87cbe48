// Tells whether an export comes from a topic with another number of partitions. `consume --json`
// states that number. Without it, the records must tell: the default partitioner puts a key into
// `hash mod N`, so N divides every `hash - partition`.

import { utf8 } from '../../base/bytes.ts'
import { partitionOf } from '../../model/topic/partitioner.ts'
import { UsageError } from '../failure.ts'
import type { InputRecord } from './types.ts'

/** With this many partitions, a key's partition is its hash. */
const HASHES = 2 ** 31

export const REPARTITION_ADVICE = 'add --repartition to partition by key'

export class ExportLayout {
  private readonly partitions: number
  private highest = -1
  private divisor = 0
  /** Describes the first record that certainly does not fit the target topic. */
  private refusal: string | undefined
  /** Describes the first record whose key the default partitioner puts elsewhere. */
  private misfit: string | undefined

  constructor(partitions: number) {
    this.partitions = partitions
  }

  /** No further record can make the export fit. */
  get isRefused(): boolean {
    return this.refusal !== undefined
  }

  add({ key, partition, partitionCount }: InputRecord, place: () => string): void {
    const { partitions } = this
    if (partition === undefined) return
    const width = partitionCount ?? partitions
    if (width > partitions || (width < partitions && key !== null))
      this.refusal ??= `${place()}: the export is from a topic with ${width} partitions, but this one has ${partitions}; ${REPARTITION_ADVICE} as Java and the SDK do, or use a topic with ${width}`
    if (partition >= partitions)
      this.refusal ??= `${place()}: the topic has no partition ${partition}; ${REPARTITION_ADVICE}`
    if (partitionCount !== undefined) return
    this.highest = Math.max(this.highest, partition)
    if (key === null) return
    const hash = partitionOf(typeof key === 'string' ? utf8(key) : key, HASHES)
    this.divisor = greatestDivisor(this.divisor, Math.abs(hash - partition))
    if (hash % partitions === partition) return
    this.misfit ??= `${place()}: the record is from partition ${partition}, but Java and the SDK put its key into partition ${hash % partitions} of this topic's ${partitions}`
  }

  /** Misplaced keys pass only if another partitioner chose them, in a topic with the same last partition. */
  check(): void {
    const { refusal, misfit, highest, divisor, partitions } = this
    if (refusal !== undefined) throw new UsageError(refusal)
    if (misfit === undefined) return
    if (divisor === 0 || divisor > highest)
      throw new UsageError(
        `${misfit}, so the key would be in both; ${REPARTITION_ADVICE}, or --keep-partitions if your producers choose partitions in another way`,
      )
    if (highest !== partitions - 1)
      throw new UsageError(
        `${misfit}; the export has another partitioner, and ends at partition ${highest}: add --keep-partitions if its topic had ${partitions} partitions too, and otherwise use a topic with as many as it had`,
      )
  }
}

function greatestDivisor(a: number, b: number): number {
  return b === 0 ? a : greatestDivisor(b, a % b)
}
