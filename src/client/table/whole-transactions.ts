// Finds the offsets up to which a table must read, so that it holds no transaction in part. The end
// offsets of a read can divide one:
//
//   partition 0   T │ U T        The read got T's first record, so the table needs T's other one.
//   partition 1     │ U V        U precedes that, so it needs all of U too. V can wait.
//
// A transaction that has been read is committed, so a further read to the end meets all its batches.

import { getOrAdd } from '../../base/collections/maps.ts'
import { batchEndOffset } from '../../model/batch/decode.ts'
import { producerEpoch, producerId } from '../../model/batch/header.ts'

interface TransactionalBatch {
  readonly producerId: number
  readonly epoch: number
  readonly endOffset: number
}

export class WholeTransactions {
  /** By partition, where it is further than the table has read. */
  readonly ends: Map<number, number> = new Map()
  /** By producer id, the epoch of its last transaction in the table. */
  private readonly epochs = new Map<number, number>()
  /** By partition, the batches beyond `ends`. */
  private readonly later = new Map<number, TransactionalBatch[]>()

  get isEmpty(): boolean {
    return this.epochs.size === 0
  }

  /** The table applies this batch. */
  onApplied(batch: Uint8Array): void {
    this.include(producerId(batch), producerEpoch(batch))
  }

  /** This batch follows those that the table has applied. */
  onLater(partition: number, batch: Uint8Array): void {
    const batches = getOrAdd(this.later, partition, () => [])
    batches.push({
      producerId: producerId(batch),
      epoch: producerEpoch(batch),
      endOffset: batchEndOffset(batch),
    })
  }

  /** Moves `ends` past the later batches that the table needs. Returns whether there were any. */
  extend(): boolean {
    let hasMoved = false
    while (this.extendOnce()) hasMoved = true
    return hasMoved
  }

  private extendOnce(): boolean {
    let hasMoved = false
    for (const [partition, batches] of this.later) {
      const last = batches.findLastIndex(
        (each) => each.epoch <= (this.epochs.get(each.producerId) ?? -1),
      )
      for (const batch of batches.splice(0, last + 1)) {
        this.include(batch.producerId, batch.epoch)
        this.ends.set(partition, batch.endOffset)
        hasMoved = true
      }
    }
    return hasMoved
  }

  private include(id: number, epoch: number): void {
    this.epochs.set(id, Math.max(epoch, this.epochs.get(id) ?? 0))
  }
}
