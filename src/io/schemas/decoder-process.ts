// The process that decodes records by their schemas. Its libraries generate code from schemas, so
// nothing else may import this file or formats/. It ends when its standard input closes.

import { readSync, writeSync } from 'node:fs'
import { deserialize } from 'node:v8'
import { createContext, Script } from 'node:vm'
import { messageOf } from '../../base/errors.ts'
import { printable } from '../../base/printable.ts'
import { compileAvro } from './formats/avro.ts'
import { decodeJson } from './formats/json.ts'
import { type Decode, LimitError } from './formats/json-text.ts'
import { compileProtobuf } from './formats/protobuf.ts'
import { BATCH_BYTES, tooLarge, VALUE_BYTES_MAX } from './limits.ts'
import { DONE, END, FAILED, type Job } from './messages.ts'
import { DECODER_BATCH_MS, DECODER_ORPHAN_TIMEOUT_MS } from './timings.ts'

const REASON_LENGTH_MAX = 200
const COMPILERS = { avro: compileAvro, protobuf: compileProtobuf, json: () => decodeJson }

/** The parent bounds it with `forget`. */
const decoders = new Map<number, Decode>()

function run(job: Job): string {
  if (job.kind === 'forget') decoders.clear()
  else if (job.kind === 'compile')
    decoders.set(job.serial, COMPILERS[job.source.format](job.source))
  else {
    const { buffer, byteOffset, length } = job.payload
    const json = (decoders.get(job.serial) as Decode)(Buffer.from(buffer, byteOffset, length))
    if (Buffer.byteLength(json) <= VALUE_BYTES_MAX) return json
    throw new LimitError(tooLarge('its JSON', VALUE_BYTES_MAX))
  }
  return ''
}

function lineFor(job: Job): string {
  try {
    return DONE + run(job)
  } catch (error) {
    const reason = printable(messageOf(error).slice(0, REASON_LENGTH_MAX))
    if (error instanceof LimitError) return FAILED + reason
    const cause = job.kind === 'compile' ? 'the schema is not valid' : 'it does not fit the schema'
    return `${FAILED}${cause}: ${reason}`
  }
}

function runBatch(jobs: readonly Job[]): void {
  const endMs = performance.now() + DECODER_BATCH_MS
  let bytes = 0
  for (const job of jobs) {
    bytes += writeLine(lineFor(job))
    if (bytes >= BATCH_BYTES || performance.now() >= endMs) return
  }
}

function writeLine(line: string): number {
  const bytes = Buffer.from(`${line}\n`)
  for (let at = 0; at < bytes.length; ) at += writeSync(1, bytes, at)
  return bytes.length
}

function read(length: number): Buffer {
  const bytes = Buffer.allocUnsafe(length)
  for (let at = 0; at < length; ) {
    const count = readSync(0, bytes, at, length - at, null)
    if (count === 0) process.exit(0)
    at += count
  }
  return bytes
}

// Only a script can be given a time limit.
const script = new Script('runBatch(jobs)')
const context = createContext({ runBatch })
for (;;) {
  writeLine(END)
  context['jobs'] = deserialize(read(read(4).readUInt32BE())) as Job[]
  script.runInContext(context, { timeout: DECODER_ORPHAN_TIMEOUT_MS })
}
