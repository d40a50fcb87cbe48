// A listener's open connections and their graceful shutdown.

import type { Timers } from './sleep.ts'

interface Drainable {
  /** Closes after answering the requests in flight. */
  drain(): void
  destroy(): void
}

/** The listener must `delete` each connection when it closes. */
export class ConnectionSet<Connection extends Drainable> extends Set<Connection> {
  private onEmpty: (() => void) | undefined

  override delete(connection: Connection): boolean {
    const deleted = super.delete(connection)
    if (this.size === 0) this.onEmpty?.()
    return deleted
  }

  /** Resolves when all connections have closed. Destroys those that remain after `withinMs`. */
  async drain(clock: Timers, withinMs: number): Promise<void> {
    for (const connection of this) connection.drain()
    if (this.size === 0) return
    const deadline = clock.after(withinMs, () => {
      for (const connection of this) connection.destroy()
    })
    await new Promise<void>((resolve) => {
      this.onEmpty = resolve
    })
    deadline.cancel()
  }
}
