// Lets an observer time the syncs of a group-committed log, and cause one while the log is idle.

export interface SyncedLog {
  /** How long the current write and sync has been running, even a probe; 0 if idle. */
  readonly busyMs: number
  /** Rewrites the sync mark, unless a write is running. */
  probe(): void
}

export class LogSyncs {
  /** Undefined until the log is open. */
  log: SyncedLog | undefined
  /** A write and sync has ended. A probe has no bytes. */
  onSynced: (ms: number, bytes: number) => void = () => {}
}
