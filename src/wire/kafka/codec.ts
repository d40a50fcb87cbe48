// Compiles a schema into a reader and a writer for one version, on first use.

import { assert } from '../../base/assert.ts'
import { EMPTY } from '../../base/bytes.ts'
import { readItems, Truncated } from '../../base/cursor.ts'
import { type KafkaReader, KafkaWriter } from './primitives.ts'
import {
  type Decoded,
  type Encodable,
  type FieldSchema,
  type StructSchema,
  ZERO_UUID,
} from './schema.ts'

interface Codec<T = unknown> {
  readonly empty: T
  read(r: KafkaReader): unknown
  /** Advances like `read`, without allocating. */
  skip(r: KafkaReader): void
  write(w: KafkaWriter, value: T): void
}

interface Field {
  readonly name: string
  readonly codec: Codec
  /** Whether this version has the field. */
  readonly present: boolean
  /** Whether this version allows null. */
  readonly nullable: boolean
  readonly tag: number | undefined
  readonly fallback: unknown
}

type Struct = Record<string, unknown>

class EncodedStruct {
  readonly bytes: Uint8Array

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }
}

function readBytes(r: KafkaReader): Uint8Array | null {
  const length = r.lengthPrefix()
  return length < 0 ? null : r.raw(length)
}

function skipBytes(r: KafkaReader): void {
  r.skip(r.lengthPrefix())
}

function fixed<T>(
  bytes: number,
  empty: T,
  read: Codec['read'],
  write: Codec<T>['write'],
): Codec<T> {
  return { empty, read, write, skip: (r) => r.skip(bytes) }
}

const PRIMITIVES: Readonly<Record<string, Codec>> = {
  int8: fixed(
    1,
    0,
    (r) => r.i8(),
    (w, n) => w.u8(n),
  ),
  int16: fixed(
    2,
    0,
    (r) => r.i16(),
    (w, n) => w.u16(n),
  ),
  int32: fixed(
    4,
    0,
    (r) => r.i32(),
    (w, n) => w.i32(n),
  ),
  int64: fixed(
    8,
    0,
    (r) => r.i64(),
    (w, n) => w.i64(n),
  ),
  float64: fixed(
    8,
    0,
    (r) => r.f64(),
    (w, n) => w.f64(n),
  ),
  bool: fixed(
    1,
    false,
    (r) => r.u8() !== 0,
    (w, value) => w.bool(value),
  ),
  uuid: fixed(
    16,
    ZERO_UUID,
    (r) => r.uuid(),
    (w, id) => w.hex(id),
  ),
  string: {
    empty: '',
    read: (r) => r.string(),
    skip: (r) => r.skip(r.stringLength()),
    write: (w, text: string | null) => w.string(text),
  },
  bytes: {
    empty: EMPTY,
    read: readBytes,
    skip: skipBytes,
    write: (w, bytes: Uint8Array | null) => w.lengthPrefix(bytes?.length ?? -1).raw(bytes ?? EMPTY),
  },
  records: {
    empty: [],
    read: readBytes,
    skip: skipBytes,
    write: (w, batches: Uint8Array[] | null) =>
      batches === null ? w.lengthPrefix(-1) : w.records(batches),
  },
}

function arrayCodec(element: Codec): Codec<readonly unknown[] | null> {
  const readElement = (r: KafkaReader): unknown => element.read(r) ?? rejectNull('an array element')
  return {
    empty: [],
    read(r) {
      const count = r.lengthPrefix()
      if (count < 0) return null
      r.reserve(count)
      return readItems(r, count, () => readElement(r))
    },
    skip(r) {
      const count = Math.max(0, r.lengthPrefix())
      r.reserve(count)
      for (let i = 0; i < count; i++) element.skip(r)
    },
    write(w, items) {
      w.lengthPrefix(items?.length ?? -1)
      for (const item of items ?? []) {
        if (item instanceof EncodedStruct) w.raw(item.bytes)
        else element.write(w, item)
      }
    },
  }
}

/** A nullable struct starts with -1 or 1. */
function nullableCodec(struct: Codec): Codec {
  const isPresent = (r: KafkaReader): boolean => r.u8() < 0x80
  return {
    empty: struct.empty,
    read: (r) => (isPresent(r) ? struct.read(r) : null),
    skip(r) {
      if (isPresent(r)) struct.skip(r)
    },
    write(w, value) {
      w.u8(value === null ? 0xff : 1)
      if (value !== null) struct.write(w, value)
    },
  }
}

function rejectNull(name: string): never {
  throw new Truncated(`${name} is null`)
}

const FIELD_SPEC =
  /^(?<type>\w*|\{\})(?<array>\[\])?(?<nullable>\?)?(?: (?<from>\d+)(?:\+|-(?<to>\d+)))?(?: nullFrom=(?<nullFrom>\d+))?(?: tag=(?<tag>\d+))?(?: default=(?<fallback>\S+))?$/

function compileField(name: string, schema: FieldSchema, version: number): Field {
  const [spec, struct] = typeof schema === 'string' ? [schema] : schema
  const groups = FIELD_SPEC.exec(spec)?.groups
  assert(groups !== undefined, `the field ${name} has an invalid schema: ${spec}`)
  const {
    type = '',
    array,
    nullable,
    from = 0,
    to = Infinity,
    nullFrom = 0,
    tag,
    fallback,
  } = groups
  const element = struct === undefined ? PRIMITIVES[type] : structCodec(struct, version)
  assert(element !== undefined, `the field ${name} has an unknown type: ${type}`)
  const isNullableStruct = struct !== undefined && nullable !== undefined
  const codec =
    array === undefined
      ? isNullableStruct
        ? nullableCodec(element)
        : element
      : arrayCodec(element)
  const empty = nullable === undefined ? codec.empty : null
  return {
    name,
    codec,
    present: version >= Number(from) && version <= Number(to),
    nullable: nullable !== undefined && version >= Number(nullFrom),
    tag: tag === undefined ? undefined : Number(tag),
    fallback: fallback === undefined ? empty : JSON.parse(fallback),
  }
}

function readField(r: KafkaReader, { name, codec, nullable }: Field, into: Struct): void {
  into[name] = codec.read(r) ?? (nullable ? null : rejectNull(name))
}

function writeField(w: KafkaWriter, field: Field, from: Struct): void {
  const { name, codec, nullable, fallback } = field
  codec.write(w, from[name] ?? fallback ?? (nullable ? null : codec.empty))
}

function structCodec(schema: StructSchema, version: number): Codec<Struct> {
  const fields = Object.entries(schema).map(([name, field]) => compileField(name, field, version))
  const ordered = fields.filter(({ present, tag }) => present && tag === undefined)
  const tagged = fields.filter(({ present, tag }) => present && tag !== undefined)
  const empty = Object.fromEntries(fields.map(({ name, fallback }) => [name, fallback]))
  return {
    empty,
    read(r) {
      const struct = { ...empty }
      for (const field of ordered) readField(r, field, struct)
      if (!r.flexible) return struct
      r.taggedFields((tag) => {
        const field = tagged.find((known) => known.tag === tag)
        if (field !== undefined) readField(r, field, struct)
      })
      return struct
    },
    skip(r) {
      for (const { codec } of ordered) codec.skip(r)
      if (r.flexible)
        r.taggedFields((tag) => tagged.find((known) => known.tag === tag)?.codec.skip(r))
    },
    write(w, struct) {
      for (const field of ordered) writeField(w, field, struct)
      if (!w.flexible) return
      const given = tagged.filter(({ name }) => struct[name] !== undefined)
      w.uvarint(given.length)
      for (const field of given) {
        const value = new KafkaWriter()
        value.flexible = true
        writeField(value, field, struct)
        w.uvarint(field.tag ?? 0)
          .uvarint(value.size)
          .raw(value.finish())
      }
    },
  }
}

const compiled = new Map<StructSchema, Codec[]>()

function codecOf(schema: StructSchema, version: number): Codec {
  let versions = compiled.get(schema)
  if (versions === undefined) {
    versions = []
    compiled.set(schema, versions)
  }
  return (versions[version] ??= structCodec(schema, version))
}

/** Throws Truncated. Ignores trailing bytes, which librdkafka sends in some Metadata requests. */
export function decode<S extends StructSchema>(
  r: KafkaReader,
  schema: S,
  version: number,
): Decoded<S> {
  return codecOf(schema, version).read(r) as Decoded<S>
}

/** Advances like `decode`, which leaves the size of the message in the reader. Throws Truncated. */
export function skip(r: KafkaReader, schema: StructSchema, version: number): void {
  codecOf(schema, version).skip(r)
}

/**
 * Encodes an array element ahead of its message, so that a large response can be built over several
 * turns. The result takes the element's place. The struct must not contain records.
 */
export function encodeElement<S extends StructSchema>(
  schema: S,
  version: number,
  flexible: boolean,
  value: Encodable<S>,
): Encodable<S> {
  const w = new KafkaWriter()
  w.flexible = flexible
  encode(w, schema, version, value)
  const encoded: object = new EncodedStruct(w.finish())
  return encoded
}

export function encode<S extends StructSchema>(
  w: KafkaWriter,
  schema: S,
  version: number,
  value: Encodable<S>,
): void {
  codecOf(schema, version).write(w, value)
}
