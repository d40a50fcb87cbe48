// Logs and counts failed assertions where they are raised, so that no `catch` can hide one.

import type { Scope } from '../../base/scope.ts'
import type { ServerPorts } from '../types.ts'

export function recordFailedAssertions(ports: ServerPorts, shutdown: Scope): void {
  let count = 0
  ports.metrics.gauge(
    'eastguard_failed_assertions',
    'Assertions that have failed since the broker started; each is a bug',
    () => count,
  )
  const stopObserving = ports.observeAssertions?.((failure) => {
    count++
    const hint = 'this is a bug; please report it'
    ports.log.error('an assertion failed', { err: failure, hint })
  })
  shutdown.onStop(() => stopObserving?.())
}
