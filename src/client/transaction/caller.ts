// Tells a call by a transaction's function, also after an `await`, from a call by other code.

import { AsyncLocalStorage } from 'node:async_hooks'

/** Each enabled storage slows every promise of the process, so all producers share one. */
const storage = new AsyncLocalStorage<readonly Caller[]>()
let running = 0

export class Caller {
  private hasEnded = false

  get isCalling(): boolean {
    return storage.getStore()?.includes(this) === true
  }

  /** Call it once, and `end` afterwards. */
  run<T>(work: () => T): T {
    running++
    const outer = storage.getStore()?.filter(({ hasEnded }) => !hasEnded) ?? []
    return storage.run([...outer, this], work)
  }

  end(): void {
    this.hasEnded = true
    if (--running === 0) storage.disable()
  }
}
