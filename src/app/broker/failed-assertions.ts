// Logs and counts failed assertions where they are raised, so that no `catch` can hide one.

import { observeAssertions } from '../../base/assert.ts'
import type { RunningBroker, ServerPorts } from '../../server/types.ts'

/** Records them until the broker has stopped. Brokers that share a process each see them all. */
export async function recordingFailedAssertions(
  { log, metrics }: Pick<ServerPorts, 'log' | 'metrics'>,
  start: () => Promise<RunningBroker>,
): Promise<RunningBroker> {
  let count = 0
  metrics.gauge(
    'eastguard_failed_assertions',
    'Assertions that have failed since the broker started; each is a bug',
    () => count,
  )
  const stopObserving = observeAssertions((failure) => {
    count++
    log.error('an assertion failed', { err: failure, hint: 'this is a bug; please report it' })
  })
  try {
    const broker = await start()
    return { ...broker, stop: () => broker.stop().finally(stopObserving) }
  } catch (error) {
    stopObserving()
    throw error
  }
}
