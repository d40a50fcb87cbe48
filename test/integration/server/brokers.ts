// Three whole brokers of one cluster, in virtual time.

import { startServer } from '../../../src/server/server.ts'
import type { RunningBroker, ServerSettings } from '../../../src/server/types.ts'
import { brokerHost } from '../../../src/sim/cluster/step.ts'
import { membershipOf } from '../../../src/sim/membership/brokers.ts'
import { brokerSettings } from '../../../src/sim/storage/machine.ts'
import type { DiskTiming, World } from '../../../src/sim/world.ts'

const MIB = 1024 * 1024
export const SIZES: Parameters<typeof brokerSettings>[1] = {
  walFileBytes: 4 * MIB,
  walFilesMax: 8,
  blockBytes: 64 * 1024,
  flushAgeMs: 600_000,
  cacheBytes: 16 * MIB,
  unflushedBytesMax: 16 * MIB,
  journalFileBytes: MIB,
}

/** `timings`: of their disks, to be changed as they run. `onFatal`: a broker ends by itself. */
export function threeBrokers(
  world: World,
  timings: readonly Pick<DiskTiming, 'latencyMs'>[],
  settings: Partial<ServerSettings>,
  onFatal: (what: string) => void,
): Promise<readonly RunningBroker[]> {
  return Promise.all(
    [0, 1, 2].map((broker) => {
      const host = brokerHost(broker)
      const { ports, disk } = world.process(host, world.disk(timings[broker] ?? { latencyMs: 1 }))
      return startServer({
        ports: { ...ports, disk },
        settings: {
          ...brokerSettings(host, SIZES),
          membership: membershipOf([0], 60_000),
          ...settings,
        },
        version: '0.0.0',
        hooks: { onFatal: (error) => onFatal(`${host}: ${error.message}`) },
      })
    }),
  )
}
