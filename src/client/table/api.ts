// The public types of `client.table`.

export interface TableOptions {
  /** Called after each change, including those of the initial load. Null means deleted. */
  readonly onChange?: (key: Uint8Array, value: Uint8Array | null) => unknown
  /** Stops the table with ABORTED. */
  readonly signal?: AbortSignal
}

/**
 * The newest value of each key of a topic, kept up to date in memory. String keys are UTF-8. Once
 * the table has failed or been closed, reading it throws.
 */
export interface Table extends Iterable<[key: Uint8Array, value: Uint8Array]>, AsyncDisposable {
  /** Resolves when the table has caught up with the topic. */
  readonly ready: Promise<void>
  readonly size: number
  get(key: string | Uint8Array): Uint8Array | undefined
  has(key: string | Uint8Array): boolean
  close(): Promise<void>
}
