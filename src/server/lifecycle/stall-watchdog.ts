// Reports a start-up or shutdown phase that makes no progress. The phase keeps running: skipping it
// could lose data, and the other brokers have already taken over whatever they can.

import { repeat } from '../../base/periodic-task.ts'
import { Scope } from '../../base/scope.ts'
import type { BrokerPorts } from '../../broker/common/options.ts'
import { timeoutCounter } from '../../broker/common/timeouts.ts'
import { STALLED_PHASE_MS } from '../timings.ts'

const HINTS = {
  join: 'start the other brokers, and check join_seed_nodes and the network; if their disks are gone for good, see docs/operate/disaster.md#recover-from-a-lost-majority',
  recovery: 'check the disk; after damage, recovery also waits for a metadata quorum',
  shutdown: 'check the disk; killing the broker loses no record acknowledged with acks all',
}

interface Watched {
  readonly ports: Pick<BrokerPorts, 'clock' | 'log' | 'metrics'>
  /** A change of this text counts as progress. */
  readonly notReady: string | undefined
}

/** Logs and counts each period without progress until `work` settles. */
export async function reportStalls<T>(
  broker: Watched,
  phase: keyof typeof HINTS,
  work: Promise<T>,
): Promise<T> {
  const { clock, log, metrics } = broker.ports
  const countTimeout = timeoutCounter(metrics)
  let status = broker.notReady
  const scope = new Scope(clock)
  repeat(scope, { intervalMs: STALLED_PHASE_MS }, () => {
    if (broker.notReady === status) {
      countTimeout(phase)
      log.warn(`still waiting after ${STALLED_PHASE_MS / 1000} s: ${status}`, {
        phase,
        hint: HINTS[phase],
      })
    }
    status = broker.notReady
  })
  try {
    return await work
  } finally {
    void scope.stop()
  }
}
