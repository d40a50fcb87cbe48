// Opens a log store with small limits on a simulated disk.

import assert from 'node:assert/strict'
import type { SimDisk } from '../../../src/sim/ports/disk.ts'
import { simLog } from '../../../src/sim/ports/log.ts'
import { openLogStore } from '../../../src/storage/log-store.ts'
import type { LogStore, LogStoreOptions } from '../../../src/storage/types.ts'
import { manualClock, seededRandom } from './ports.ts'

type Parts = Parameters<typeof openLogStore>[0]

interface Setup extends Partial<Omit<Parts, 'options' | 'listener'>> {
  readonly catalog: Parts['catalog']
  readonly options?: Partial<LogStoreOptions>
  readonly listener?: Partial<Parts['listener']>
}

const OPTIONS: LogStoreOptions = {
  walFileBytes: 256 * 1024,
  cacheBytes: 512 * 1024,
  unflushedBytesMax: 256 * 1024,
  blockBytes: 4 * 1024,
  flushAgeMs: 50,
  walFilesMax: 3,
  reserveBytes: 0,
}

export function openStore(disk: SimDisk, bootCount: number, setup: Setup): Promise<LogStore> {
  return openLogStore({
    disk: disk.mount(),
    clock: manualClock(),
    random: seededRandom(bootCount),
    log: simLog(),
    identity: { nodeIdBytes: new Uint8Array(16).fill(3), bootCount },
    ...setup,
    options: { ...OPTIONS, ...setup.options },
    listener: {
      onCapacityAvailable: () => {},
      failed: (error) => assert.fail(error),
      ...setup.listener,
    },
  })
}
