// A metadata log in memory, for tests of single components.

import type { MetadataLog } from '../../../src/broker/metadata/types.ts'
import type { Command, ResultOf } from '../../../src/core/metadata/commands.ts'
import { apply, emptyState } from '../../../src/core/metadata/machine.ts'
import type { MetadataState } from '../../../src/core/metadata/types.ts'
import { CompleteMetadata } from './complete-metadata.ts'

export class MemoryMetadata extends CompleteMetadata<MetadataState> implements MetadataLog {
  constructor(state: MetadataState = emptyState()) {
    super(state)
  }

  async propose<C extends Command>(command: C): Promise<ResultOf<C['kind']>> {
    await new Promise((resolve) => setImmediate(resolve))
    const { result, changed } = apply(this.state, command, this.state.appliedIndex + 1)
    for (const listener of this.listeners) listener(changed, this.state.appliedIndex)
    return result as unknown as ResultOf<C['kind']>
  }

  appliedOf(): number {
    return this.state.appliedIndex
  }

  async close(): Promise<void> {}
}
