import type { Readable } from 'node:stream'

/** All that the stream has buffered. Since Node 26, `read()` without a size returns only one chunk. */
export function writtenText(stream: Readable): string {
  return String(stream.read(stream.readableLength) ?? '')
}
