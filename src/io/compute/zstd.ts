// Zstandard, using node:zlib on Node 22.15 and later and a native package otherwise.

import { promisify } from 'node:util'
import zlib from 'node:zlib'
import { Decoder, Encoder } from '@toondepauw/node-zstd'
import { openZstd } from '../../base/compression/zstd.ts'

/** The zstd functions, which Node 20's type declarations lack. */
interface ZstdZlib {
  readonly zstdCompress: (input: Buffer, callback: Callback) => void
  readonly zstdCompressSync: (input: Buffer) => Buffer
  readonly zstdDecompress: (input: Buffer, options: Bound, callback: Callback) => void
  readonly zstdDecompressSync: (input: Buffer, options: Bound) => Buffer
}
type Callback = (error: Error | null, result: Buffer) => void
interface Bound {
  readonly maxOutputLength: number
}

/** zstd's default compression level. */
const LEVEL = 3

const builtIn = 'zstdCompress' in zlib ? (zlib as unknown as ZstdZlib) : undefined
const builtInCompress = builtIn && promisify(builtIn.zstdCompress)
const builtInDecompress = builtIn && promisify(builtIn.zstdDecompress)

export function compressZstd(input: Buffer, sync: boolean): Buffer | Promise<Buffer> {
  if (builtIn !== undefined && builtInCompress !== undefined) {
    return sync ? builtIn.zstdCompressSync(input) : builtInCompress(input)
  }
  const encoder = new Encoder(LEVEL)
  return sync ? encoder.encodeSync(input) : encoder.encode(input)
}

export async function decompressZstd(
  input: Buffer,
  maxBytes: number,
  sync: boolean,
): Promise<Uint8Array> {
  // openZstd also rejects truncated frames, which the built-in decoder would accept.
  const chunks = openZstd(input, maxBytes)
  let step = chunks.next()
  while (step.done !== true) {
    const chunk = step.value as Buffer
    step = chunks.next(await decode(chunk, maxBytes, sync))
  }
  return step.value
}

function decode(chunk: Buffer, maxBytes: number, sync: boolean): Buffer | Promise<Buffer> {
  if (builtIn !== undefined && builtInDecompress !== undefined) {
    const options = { maxOutputLength: Math.max(1, maxBytes) }
    return sync ? builtIn.zstdDecompressSync(chunk, options) : builtInDecompress(chunk, options)
  }
  const decoder = new Decoder()
  const buffer = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length)
  return sync ? decoder.decodeSync(buffer) : decoder.decode(buffer)
}
