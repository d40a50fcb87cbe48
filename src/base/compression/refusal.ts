/** Compressed data is malformed, truncated, or expands beyond the limit. */
export class CompressionRefused extends Error {
  override readonly name: string = 'CompressionRefused'
}

/** The bytes may be valid, but cannot be decompressed within the given limit. */
export class OutputLimitExceeded extends CompressionRefused {}

export function outputLimitError(length: number, maxBytes: number): CompressionRefused {
  return new OutputLimitExceeded(
    `the data expands to at least ${length} bytes; the limit is ${maxBytes}`,
  )
}

/** Whether decompression failed on its output limit, in our checks or in node:zlib. */
export function exceedsLimit(error: unknown): boolean {
  if (error instanceof OutputLimitExceeded) return true
  // Not `instanceof Error`: under Jest, Node's own errors come from another realm.
  if (typeof error !== 'object' || error === null) return false
  if ('code' in error && error.code === 'ERR_BUFFER_TOO_LARGE') return true
  return 'cause' in error && exceedsLimit(error.cause)
}
