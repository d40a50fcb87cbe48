// Three whole brokers of one cluster, in virtual time.

import { startServer } from '../../../src/server/server.ts'
import type { RunningBroker, ServerSettings } from '../../../src/server/types.ts'
import { brokerHost, brokerSettings, membershipOf, SIZES } from '../../../src/sim/settings.ts'
import type { DiskTiming, World } from '../../../src/sim/world.ts'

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
