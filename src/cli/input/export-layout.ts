// Tells whether an export comes from a topic with another number of partitions. It does not state
// that number, but the default partitioner puts a key into `hash mod N`, so N divides every
// `hash - partition`.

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
  /** Describes the first record that does not fit the target topic. */
  private misfit: string | undefined

  constructor(partitions: number) {
    this.partitions = partitions
  }

  add({ key, partition }: InputRecord, place: () => string): void {
    const { partitions } = this
    if (partition === undefined) return
    if (partition >= partitions && this.highest < partitions)
      this.misfit = `${place()}: the topic has no partition ${partition}; ${REPARTITION_ADVICE}`
    this.highest = Math.max(this.highest, partition)
    if (key === null) return
    const hash = partitionOf(typeof key === 'string' ? utf8(key) : key, HASHES)
    this.divisor = greatestDivisor(this.divisor, Math.abs(hash - partition))
    if (hash % partitions === partition) return
    this.misfit ??= `${place()}: the record is from partition ${partition}, but producers put its key into partition ${hash % partitions} of this topic's ${partitions}, so the key would be in both; ${REPARTITION_ADVICE}, or --keep-partitions if your producers choose partitions in another way`
  }

  /** Misplaced keys pass only if another partitioner chose them, in a topic with the same last partition. */
  check(): void {
    const { misfit, highest, divisor } = this
    if (misfit === undefined) return
    const fitsOtherWidth = divisor === 0 || divisor > highest
    if (fitsOtherWidth || highest !== this.partitions - 1) throw new UsageError(misfit)
  }
}

function greatestDivisor(a: number, b: number): number {
  return b === 0 ? a : greatestDivisor(b, a % b)
}
