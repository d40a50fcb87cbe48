// Writes log lines to a stream whose reader may exit or stall. Either costs only log lines.

import type { Writable } from 'node:stream'

const BUFFERED_MAX = 4 * 1024 * 1024

/** `onDropped` gets the number of lines dropped once a stalled reader has caught up. */
export function streamWriter(
  stream: Writable,
  onDropped: (lines: number) => void = () => {},
): (line: string) => void {
  let dropped = 0
  // A failed write is followed by an 'error' event, which ends the process if it has no listener.
  const written = (error: Error | null | undefined): void => {
    if (error && !stream.listeners('error').includes(ignore)) stream.on('error', ignore)
  }
  const drained = (): void => {
    const lines = dropped
    dropped = 0
    onDropped(lines)
  }
  return (line) => {
    if (stream.writableLength < BUFFERED_MAX) stream.write(line, written)
    else if (dropped++ === 0) stream.once('drain', drained)
  }
}

function ignore(): void {}
