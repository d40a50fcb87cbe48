// Shares one abort listener among all calls that use the same AbortSignal. Removing a listener
// scans the whole list, so one listener per call would take quadratic time.

export interface Abortable {
  onAbort(signal: AbortSignal): void
}

interface Watch {
  readonly waiting: Set<Abortable>
  readonly listener: () => void
}

const watches = new WeakMap<AbortSignal, Watch>()

/** Notifies the watcher when the signal fires. The signal must not have fired yet. */
export function watchAbort(signal: AbortSignal, watcher: Abortable): void {
  const watch = watches.get(signal) ?? begin(signal)
  watch.waiting.add(watcher)
}

export function unwatchAbort(signal: AbortSignal, watcher: Abortable): void {
  const watch = watches.get(signal)
  if (watch === undefined) return
  watch.waiting.delete(watcher)
  if (watch.waiting.size > 0) return
  watches.delete(signal)
  signal.removeEventListener('abort', watch.listener)
}

function begin(signal: AbortSignal): Watch {
  const waiting = new Set<Abortable>()
  const listener = (): void => {
    watches.delete(signal)
    for (const watcher of waiting) watcher.onAbort(signal)
  }
  const watch = { waiting, listener }
  watches.set(signal, watch)
  signal.addEventListener('abort', listener, { once: true })
  return watch
}
