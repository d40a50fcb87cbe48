// The Compute port: compression codecs. Small inputs run synchronously, because the hand-off to the
// thread pool would cost more than the work.
//
// Decompression must stay within `maxBytes` of memory. zlib enforces that itself. For the other
// codecs, base/compression bounds the output size from the compressed bytes first.

import { promisify } from 'node:util'
import type { ZlibOptions } from 'node:zlib'
import { useNativeChecksums } from '../../base/checksum.ts'
import { SMALL_OUTPUT_BYTES } from '../../base/compression/budget.ts'
import { CODECS, type Codec } from '../../base/compression/codecs.ts'
import { prepareLz4 } from '../../base/compression/lz4.ts'
import { outputLimitError } from '../../base/compression/refusal.ts'
import { snappyBlocks, XERIAL_BLOCK_BYTES, xerialFrame } from '../../base/compression/snappy.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import type { Compute } from '../../ports/compute.ts'
import { crc32Addon, lz4Addon, snappyAddon, xxhashAddon, zlib } from './addons.ts'
import { compressZstd, decompressZstd, loadZstd } from './zstd.ts'

const SYNC_BELOW_BYTES = 16 * 1024
/** Synchronous decompression that exceeds this output size is restarted on the thread pool. */
const SYNC_CONTENT_BYTES_MAX = 64 * 1024

// Every client and broker has this port, so this gives all of them the native checksums.
useNativeChecksums({
  crc32c: () => crc32Addon.find()?.crc32c,
  xxh32: () => xxhashAddon.find()?.xxh32,
})

/** A broker needs every codec to validate batches, and native checksums for its speed. */
export function loadBrokerAddons(): void {
  crc32Addon.get()
  xxhashAddon.get()
  for (const codec of CODECS) load(codec)
}

export const nodeCompute: Compute = {
  load,

  async compress(codec: Codec, bytes: Uint8Array): Promise<Uint8Array> {
    const input = asBuffer(bytes)
    const small = input.length < SYNC_BELOW_BYTES
    switch (codec) {
      case 'none':
        return bytes
      case 'gzip':
        return small ? zlib().gzipSync(input) : promisify(zlib().gzip)(input)
      case 'snappy':
        return compressSnappy(input, small)
      case 'lz4':
        return small ? lz4Addon.get().compressFrameSync(input) : lz4Addon.get().compressFrame(input)
      case 'zstd':
        return compressZstd(input, small)
    }
  },

  async decompress(codec: Codec, bytes: Uint8Array, maxBytes: number): Promise<Uint8Array> {
    // Outside the `try`: a missing codec does not mean that the bytes are undecodable.
    load(codec)
    try {
      const content = await open(codec, asBuffer(bytes), maxBytes)
      if (content.length > maxBytes) throw outputLimitError(content.length, maxBytes)
      return content
    } catch (cause) {
      const reason = messageOf(cause)
      throw new EastGuardError(
        'DECODE_FAILED',
        `cannot decompress ${bytes.length} bytes with ${codec}: ${reason}`,
        { cause },
      )
    }
  },
}

const AS_BUFFER = { asBuffer: true }

function load(codec: Codec): void {
  if (codec === 'snappy') snappyAddon.get()
  else if (codec === 'lz4') lz4Addon.get()
  else if (codec === 'zstd') loadZstd()
}

function gunzip(input: Buffer, options: ZlibOptions): Promise<Buffer> {
  return promisify<Buffer, ZlibOptions, Buffer>(zlib().gunzip)(input, options)
}

function open(codec: Codec, input: Buffer, maxBytes: number): Uint8Array | Promise<Uint8Array> {
  const small = input.length < SYNC_BELOW_BYTES
  switch (codec) {
    case 'none':
      return input
    case 'gzip':
      return openGzip(input, maxBytes, small)
    case 'snappy':
      return openSnappy(input, maxBytes, small)
    case 'lz4':
      return openLz4(asBuffer(prepareLz4(input, maxBytes)), small)
    case 'zstd':
      // A few KiB of zstd can expand to hundreds of MiB.
      return decompressZstd(input, maxBytes, small && maxBytes <= SMALL_OUTPUT_BYTES)
  }
}

function openLz4(frame: Buffer, small: boolean): Buffer | Promise<Buffer> {
  return small ? lz4Addon.get().decompressFrameSync(frame) : lz4Addon.get().decompressFrame(frame)
}

function openGzip(input: Buffer, maxBytes: number, small: boolean): Buffer | Promise<Buffer> {
  const bound = Math.max(1, maxBytes)
  // Saves an attempt that would fail. If the trailer is wrong, the attempt under the large limit decides.
  if (maxBytes === SMALL_OUTPUT_BYTES && gzipDeclaredBytes(input) > bound)
    throw outputLimitError(gzipDeclaredBytes(input), bound)
  const options = { maxOutputLength: bound, chunkSize: gzipChunkBytes(input, bound) }
  if (!small) return gunzip(input, options)
  try {
    return zlib().gunzipSync(input, { maxOutputLength: Math.min(bound, SYNC_CONTENT_BYTES_MAX) })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_BUFFER_TOO_LARGE') throw error
    return gunzip(input, options)
  }
}

/**
 * A gzip member ends with its uncompressed size. With a buffer that large, zlib need not join
 * chunks, which would double the memory. The size is only a hint and is not trusted beyond `bound`.
 */
function gzipChunkBytes(input: Buffer, bound: number): number {
  const expected = Math.min(gzipDeclaredBytes(input), bound)
  return Math.max(SYNC_CONTENT_BYTES_MAX, expected + 1)
}

function gzipDeclaredBytes(input: Buffer): number {
  return input.length < 4 ? 0 : input.readUInt32LE(input.length - 4)
}

async function compressSnappy(input: Buffer, small: boolean): Promise<Uint8Array> {
  const snappy = snappyAddon.get()
  const blocks: Buffer[] = []
  for (let at = 0; at < input.length; at += XERIAL_BLOCK_BYTES) {
    blocks.push(input.subarray(at, at + XERIAL_BLOCK_BYTES))
  }
  if (small) return xerialFrame(blocks.map((block) => snappy.compressSync(block)))
  return xerialFrame(await Promise.all(blocks.map((block) => snappy.compress(block))))
}

async function openSnappy(input: Buffer, maxBytes: number, small: boolean): Promise<Uint8Array> {
  const snappy = snappyAddon.get()
  const blocks = snappyBlocks(input, maxBytes)
  const contents = small
    ? blocks.map((block) => snappy.uncompressSync(block, AS_BUFFER) as Buffer)
    : ((await Promise.all(blocks.map((block) => snappy.uncompress(block, AS_BUFFER)))) as Buffer[])
  const [first] = contents
  return first !== undefined && contents.length === 1 ? first : Buffer.concat(contents)
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}
