// A timer for failure detection. After a process pause, timers fire before pending network input is
// read, so a late timer is deferred by one event loop turn. Otherwise the broker would declare
// leaders dead while their heartbeats wait in its socket buffers.

import type { Clock, Timer } from '../../ports/clock.ts'

export function afterPendingIo(clock: Clock, ms: number, run: () => void): Timer {
  const dueMs = clock.monotonic() + ms
  let cancelled = false
  const timer = clock.after(ms, () => {
    if (clock.monotonic() - dueMs < ms) return run()
    clock.nextTurn(() => {
      if (!cancelled) run()
    })
  })
  return {
    cancel: () => {
      cancelled = true
      timer.cancel()
    },
  }
}
