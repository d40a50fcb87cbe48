// Hands out producer ids from blocks that the metadata log reserves for this broker.

import { refused } from '../metadata/refused.ts'
import type { MetadataLog } from '../metadata/types.ts'

const PRODUCER_IDS_BLOCK = 1000

export class ProducerIds {
  private readonly metadata: MetadataLog
  private next = 0
  private left = 0
  private allocating: Promise<void> | undefined

  constructor(metadata: MetadataLog) {
    this.metadata = metadata
  }

  /** Never reuses an id: after a restart, the rest of the reserved block is skipped. */
  async allocate(): Promise<number> {
    while (this.left === 0) {
      this.allocating ??= this.allocateBlock().finally(() => {
        this.allocating = undefined
      })
      await this.allocating
    }
    this.left--
    return this.next++
  }

  private async allocateBlock(): Promise<void> {
    const result = await this.metadata.propose({
      kind: 'AllocateProducerIds',
      count: PRODUCER_IDS_BLOCK,
    })
    if (!result.ok) throw refused(result)
    this.next = result.answer.first
    this.left = result.answer.count
  }
}
