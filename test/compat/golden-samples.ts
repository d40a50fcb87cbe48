// The samples in golden/, one per line: a codec's name, a value, and its bytes in hexadecimal.

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { ByteReader, ByteWriter } from '../../src/base/cursor.ts'
import { type Schema } from '../../src/base/schema.ts'
import * as metadata from '../../src/core/metadata/command-codec.ts'
import * as offsets from '../../src/core/offsets/commands.ts'
import { readRecords } from '../../src/model/batch/decode.ts'
import type { Progress } from '../../src/model/group/progress.ts'
import { decodeProgress, encodeProgress } from '../../src/model/group/progress-codec.ts'
import { PROGRESS_PAGE } from '../../src/model/group/progress-messages.ts'
import { commandBatch, commandOf, type ScheduleCommand } from '../../src/model/schedule/commands.ts'
import { readDataMessage } from '../../src/wire/data/codec.ts'
import {
  readRequest,
  readResponse,
  requestFrame,
  responseFrame,
} from '../../src/wire/native/header.ts'
import { type ProduceResult, producedFrame, readProduced } from '../../src/wire/native/produce.ts'
import { readMessage, writeMessage } from '../../src/wire/peer/codec.ts'
import { type PeerMessage, SHARD_TOTALS, VIEW_CHANGE } from '../../src/wire/peer/shards.ts'
import { written } from '../support/wire/data-arbitraries.ts'
import { MESSAGES } from '../support/wire/native/messages.ts'
import { FROM, TO } from '../support/wire/peer-arbitraries.ts'

const FOLDER = 'test/compat/golden'
const LENGTH_BYTES = 4

interface Codec {
  encode(value: unknown): Uint8Array
  decode(bytes: Uint8Array): unknown
}

function codec<T>(encode: (value: T) => Uint8Array, decode: (bytes: Uint8Array) => T): Codec {
  return { encode, decode }
}

function schemaCodec<T>(schema: Schema<T>): Codec {
  const encode = (value: T): Uint8Array => {
    const w = new ByteWriter()
    schema.write(w, value)
    return w.finish()
  }
  return codec(encode, (bytes) => schema.read(new ByteReader(bytes)))
}

export const CODECS: Readonly<Record<string, Codec>> = {
  'metadata command': codec(metadata.encodeCommand, metadata.decodeCommand),
  'offsets record': codec(
    ({ command, timeMs }) => offsets.encodeCommand(command, timeMs),
    offsets.decodeCommand,
  ),
  progress: codec<Progress>(
    (progress) => encodeProgress(progress).bytes,
    (bytes) => decodeProgress(bytes)?.progress ?? assert.fail('the progress is invalid'),
  ),
  'schedule command': codec<ScheduleCommand | undefined>(
    (command) => commandBatch(command === undefined ? [] : [command], 7),
    (batch) => [...readRecords(batch)].map(commandOf)[0],
  ),
  'backup progress': schemaCodec(PROGRESS_PAGE),
  'cluster port': codec<PeerMessage>(
    (message) => {
      const w = new ByteWriter()
      writeMessage(w, message)
      return w.finish()
    },
    (bytes) => readMessage(new ByteReader(bytes), FROM, TO),
  ),
  'PRODUCE response': codec<ProduceResult[]>(
    (results) => producedFrame(7, results).subarray(LENGTH_BYTES),
    readProduced,
  ),
  'view change': schemaCodec(VIEW_CHANGE),
  'shard totals': schemaCodec(SHARD_TOTALS),
  'data port': codec((message) => written(message).subarray(LENGTH_BYTES), readDataMessage),
  ...Object.fromEntries(
    MESSAGES.flatMap(({ name, message }) => [
      [
        `${name} request`,
        codec(
          (request) => requestFrame(message, 1, 7, request).subarray(LENGTH_BYTES),
          (frame) => readRequest(message, frame),
        ),
      ],
      [
        `${name} response`,
        codec(
          (response) => responseFrame(message, 7, response).subarray(LENGTH_BYTES),
          (frame) => readResponse(message, frame),
        ),
      ],
    ]),
  ),
}

export interface Sample {
  readonly codec: string
  /** In the form of `toJson`. */
  readonly value: unknown
  readonly hex: string
  /** An older version, which is no longer written. */
  readonly readOnly?: true
}

export function readSamples(): Sample[] {
  return readdirSync(FOLDER)
    .flatMap((name) => readFileSync(`${FOLDER}/${name}`, 'utf8').trim().split('\n'))
    .map((line) => JSON.parse(line) as Sample)
}

/** Bytes become `{ hex }` and undefined becomes null. No message has either form of its own. */
export function toJson(value: unknown): unknown {
  if (value instanceof Uint8Array) return { hex: Buffer.from(value).toString('hex') }
  if (Array.isArray(value)) return value.map(toJson)
  if (typeof value !== 'object' || value === null) return value ?? null
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, toJson(inner)]))
}

export function fromJson(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(fromJson)
  if (typeof value !== 'object' || value === null) return value ?? undefined
  if ('hex' in value) return Buffer.from(String(value.hex), 'hex')
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, fromJson(inner)]))
}
