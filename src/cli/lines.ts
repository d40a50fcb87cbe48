// Binary-safe line splitting and writing. Lines are views into the input chunks; only a line that
// spans chunks is copied.

import { EastGuardError } from '../base/errors.ts'
import type { Output } from './output.ts'

const NEWLINE = 10

/**
 * Yields the lines of each chunk as one array. The last line needs no newline. Throws
 * RECORD_TOO_LARGE for a line over `lineBytesMax`, after yielding the lines before it.
 */
export async function* linesOf(
  input: AsyncIterable<Uint8Array>,
  lineBytesMax: number,
): AsyncGenerator<Uint8Array[]> {
  let pending: Uint8Array[] = []
  let pendingBytes = 0
  const grow = (part: Uint8Array): void => {
    pendingBytes += part.length
    if (pendingBytes > lineBytesMax) {
      throw new EastGuardError('RECORD_TOO_LARGE', `a line has more than ${lineBytesMax} bytes`)
    }
    if (part.length > 0) pending.push(part)
  }
  const take = (): Uint8Array => {
    const line = pending.length === 1 ? (pending[0] as Uint8Array) : Buffer.concat(pending)
    pending = []
    pendingBytes = 0
    return line
  }
  for await (const chunk of input) {
    const lines: Uint8Array[] = []
    let from = 0
    try {
      for (let at = chunk.indexOf(NEWLINE); at >= 0; at = chunk.indexOf(NEWLINE, from)) {
        const part = chunk.subarray(from, at)
        if (pendingBytes === 0 && part.length <= lineBytesMax) lines.push(part)
        else {
          grow(part)
          lines.push(take())
        }
        from = at + 1
      }
      grow(chunk.subarray(from))
    } finally {
      if (lines.length > 0) yield lines
    }
  }
  if (pendingBytes > 0) yield [take()]
}

/** The UTF-16 encoding that a byte order mark at the start of `bytes` declares, if any. */
export function utf16Encoding(bytes: Uint8Array): 'utf-16le' | 'utf-16be' | undefined {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return 'utf-16le'
  return bytes[0] === 0xfe && bytes[1] === 0xff ? 'utf-16be' : undefined
}

const CHUNK_BYTES: number = 256 * 1024

/** Writes newline-terminated values through one reused buffer, to avoid memory fragmentation. */
export class RawLines {
  private readonly out: Output
  private readonly chunk: Buffer = Buffer.allocUnsafeSlow(CHUNK_BYTES)
  private filled = 0

  constructor(out: Output) {
    this.out = out
  }

  /** Returns a promise only if the buffer had to be flushed. */
  line(value: Uint8Array | null): Promise<void> | undefined {
    const length = value?.length ?? 0
    if (this.filled + length + 1 > CHUNK_BYTES) return this.lineAfterFlush(value)
    if (value !== null) this.chunk.set(value, this.filled)
    this.filled += length
    this.chunk[this.filled++] = NEWLINE
    return undefined
  }

  private async lineAfterFlush(value: Uint8Array | null): Promise<void> {
    await this.flush()
    if (value !== null && value.length >= CHUNK_BYTES) {
      await this.out.written(value)
      value = null
    }
    await this.line(value)
  }

  async flush(): Promise<void> {
    const { filled } = this
    this.filled = 0
    if (filled > 0) await this.out.written(this.chunk.subarray(0, filled))
  }
}
