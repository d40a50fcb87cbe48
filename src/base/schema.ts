// Declared codecs. One schema gives a value's type, its encoder and its decoder:
//
//   const START = s.struct({ partition: s.u32, offset: s.u53 })     fields in wire order
//   type Start = s.ValueOf<typeof START>
//
// Numbers are big-endian. A decoder throws Truncated for invalid input, and checks each count
// against the remaining bytes before it allocates. Hot paths use cursor.ts directly.

import { assert } from './assert.ts'
import { toHex } from './bytes.ts'
import { type ByteReader, ByteWriter, readItems, Truncated } from './cursor.ts'

export interface Schema<T> {
  /** No encoding is shorter. */
  readonly minBytes: number
  readonly write: (w: ByteWriter, value: T) => void
  readonly read: (r: ByteReader) => T
}

type AnySchema = Omit<Schema<unknown>, 'write'> & Pick<Schema<never>, 'write'>
export type ValueOf<S extends AnySchema> = ReturnType<S['read']>

export const u8: Schema<number> = { minBytes: 1, write: (w, n) => w.u8(n), read: (r) => r.u8() }
export const u16: Schema<number> = { minBytes: 2, write: (w, n) => w.u16(n), read: (r) => r.u16() }
export const u32: Schema<number> = { minBytes: 4, write: (w, n) => w.u32(n), read: (r) => r.u32() }
export const i64: Schema<number> = { minBytes: 8, write: (w, n) => w.i64(n), read: (r) => r.i64() }
/** An i64 that is not negative. */
export const u53: Schema<number> = { ...i64, read: (r) => r.u53() }
export const bool: Schema<boolean> = {
  minBytes: 1,
  write: (w, value) => w.bool(value),
  read: (r) => r.bool(),
}
/** u16 length, then UTF-8. */
export const text: Schema<string> = {
  minBytes: 2,
  write: (w, value) => w.text(value),
  read: (r) => r.text(),
}
/** u32 length, then bytes. Decoded as a view of the input. */
export const blob: Schema<Uint8Array> = {
  minBytes: 4,
  write: (w, bytes) => w.blob(bytes),
  read: (r) => r.blob(),
}
/** For bytes that are kept, because a view would keep the whole input in memory. */
export const blobCopy: Schema<Uint8Array> = { ...blob, read: (r) => new Uint8Array(r.blob()) }

/** A fixed number of bytes, as hexadecimal digits. */
export function hex(bytes: number): Schema<string> {
  return { minBytes: bytes, write: (w, id) => w.hex(id), read: (r) => toHex(r.raw(bytes)) }
}

/** Takes no bytes. */
export function constant<const T>(value: T): Schema<T> {
  return { minBytes: 0, write: () => {}, read: () => value }
}

/** The value's index as a u8, so only append to `values`. */
export function choice<const T extends string>(values: readonly T[]): Schema<T> {
  return {
    minBytes: 1,
    write(w, value) {
      const index = values.indexOf(value)
      if (index < 0) assert(false, `${value} is one of ${values.join(', ')}`)
      w.u8(index)
    },
    read(r) {
      const index = r.u8()
      const value = values[index]
      if (value !== undefined) return value
      throw new Truncated(`${index} is not the index of one of ${values.join(', ')}`)
    },
  }
}

interface ListOptions {
  /** The encoding of the number of items. Default: u32. */
  readonly count?: Schema<number>
  /** The most items that the decoder accepts, and their name in its error. */
  readonly max?: readonly [number, string]
}

export function list<T>(item: Schema<T>, options: ListOptions = {}): Schema<readonly T[]> {
  const { count = u32, max: [max, name] = [Number.POSITIVE_INFINITY, 'items'] } = options
  assert(item.minBytes > 0, 'the input bounds the length of a list')
  return {
    minBytes: count.minBytes,
    write(w, items) {
      assert(count !== u8 || items.length <= 0xff, 'the length of a list fits in a byte')
      count.write(w, items.length)
      for (const each of items) item.write(w, each)
    },
    read(r) {
      const length = count.read(r)
      if (length > max) throw new Truncated(`${length} ${name}, at most ${max} are allowed`)
      if (length * item.minBytes > r.left) {
        throw new Truncated(`${length} ${name} declared, ${r.left} bytes left`)
      }
      return readItems(r, length, item.read)
    },
  }
}

export function pair<T>(item: Schema<T>): Schema<readonly [T, T]> {
  return {
    minBytes: 2 * item.minBytes,
    write(w, [first, second]) {
      item.write(w, first)
      item.write(w, second)
    },
    read: (r) => [item.read(r), item.read(r)],
  }
}

/** A bool, then the value if the bool is true. */
export function optional<T>(schema: Schema<T>): Schema<T | undefined> {
  return {
    minBytes: 1,
    write(w, value) {
      w.bool(value !== undefined)
      if (value !== undefined) schema.write(w, value)
    },
    read: (r) => (r.bool() ? schema.read(r) : undefined),
  }
}

/** Encodes undefined as the value `none`. */
export function undefinedAs<T>(none: T, schema: Schema<T>): Schema<T | undefined> {
  return convert(schema, {
    decode: (value) => (value === none ? undefined : value),
    encode: (value) => value ?? none,
  })
}

/** Encodes a value as one of another type. `decode` may throw Truncated. */
export function convert<Encoded, T>(
  schema: Schema<Encoded>,
  { decode, encode }: { decode: (value: Encoded) => T; encode: (value: T) => NoInfer<Encoded> },
): Schema<T> {
  return {
    minBytes: schema.minBytes,
    write: (w, value) => schema.write(w, encode(value)),
    read: (r) => decode(schema.read(r)),
  }
}

/** Encodes each object once. For immutable values that are written many times. */
export function memoized<T extends object>(schema: Schema<T>): Schema<T> {
  const encodings = new WeakMap<T, Uint8Array>()
  return {
    ...schema,
    write(w, value) {
      let bytes = encodings.get(value)
      if (bytes === undefined) {
        const own = new ByteWriter()
        schema.write(own, value)
        // Copied, because a view would keep the writer's whole buffer in memory.
        bytes = new Uint8Array(own.finish())
        encodings.set(value, bytes)
      }
      w.raw(bytes)
    },
  }
}

/** Returns why a decoded value is invalid, if it is. */
type Check<T> = (value: T) => string | undefined

export function checked<T>(schema: Schema<T>, check: Check<NoInfer<T>>): Schema<T> {
  return {
    ...schema,
    read(r) {
      const value = schema.read(r)
      const fault = check(value)
      if (fault !== undefined) throw new Truncated(fault)
      return value
    },
  }
}

/** The decoder skips the remaining bytes, so that a later version can append fields. */
export function extensible<T>(schema: Schema<T>): Schema<T> {
  return {
    ...schema,
    read(r) {
      const value = schema.read(r)
      r.raw(r.left)
      return value
    },
  }
}

export interface Omittable {
  readonly omittable: true
}

/** As a field of a struct, it is left out of the value when it is undefined. */
export function omittable<T>(schema: Schema<T | undefined>): Schema<T | undefined> & Omittable {
  return { ...schema, omittable: true }
}

export type Fields = Readonly<Record<string, AnySchema>>
type Flat<T> = { [K in keyof T]: T[K] }
export type Struct<F extends Fields> = Flat<
  { readonly [K in keyof F as F[K] extends Omittable ? never : K]: ValueOf<F[K]> } & {
    readonly [K in keyof F as F[K] extends Omittable ? K : never]?: Exclude<
      ValueOf<F[K]>,
      undefined
    >
  }
>

/** The fields, one after the other. To share fields between structs, spread them. */
export function struct<F extends Fields>(fields: F): Schema<Struct<F>> {
  const all = Object.entries(fields).map(([name, schema]) => ({
    name,
    write: schema.write as Schema<unknown>['write'],
    read: schema.read,
    isRequired: !('omittable' in schema),
  }))
  return {
    minBytes: Object.values(fields).reduce((sum, { minBytes }) => sum + minBytes, 0),
    write(w, value: Readonly<Record<string, unknown>>) {
      for (const { name, write } of all) write(w, value[name])
    },
    read(r) {
      const value: Record<string, unknown> = {}
      for (const { name, read, isRequired } of all) {
        const field = read(r)
        if (isRequired || field !== undefined) value[name] = field
      }
      return value as Struct<F>
    },
  }
}

export const empty: Schema<object> = struct({})

export interface Variant<F extends Fields = Fields> {
  /** Never changes its meaning. */
  readonly tag: number
  readonly fields: F
  readonly check: Check<never> | undefined
}

export function variant<F extends Fields>(
  tag: number,
  fields: F,
  check?: Check<Struct<F>>,
): Variant<F> {
  return { tag, fields, check }
}

type Variants = Readonly<Record<string, Variant>>
/** The values of the variants, each with its name in the property `Key`. */
export type Union<Key extends string, V extends Variants> = {
  [Name in keyof V]: Flat<{ readonly [K in Key]: Name } & Struct<V[Name]['fields']>>
}[keyof V]

export interface UnionSchema<T> extends Schema<T> {
  /** For formats that keep the tag apart from the fields. Throws Truncated for an unknown tag. */
  readonly variantOf: (tag: number) => Schema<T>
}

/** A u8 tag, then the fields of that variant. */
export function union<Key extends string, V extends Variants>(
  key: Key,
  variants: V,
): UnionSchema<Union<Key, V>> {
  type Value = Union<Key, V>
  const tags = new Map<unknown, number>()
  const schemas = new Map<number, Schema<Value>>()
  for (const [name, { tag, fields, check }] of Object.entries(variants)) {
    assert(!schemas.has(tag), `the tag of ${name} is unique`)
    const schema = struct({ [key]: constant(name), ...fields }) as unknown as Schema<Value>
    tags.set(name, tag)
    schemas.set(tag, check === undefined ? schema : checked(schema, check as Check<Value>))
  }
  const variantOf = (tag: number): Schema<Value> => {
    const schema = schemas.get(tag)
    if (schema === undefined) throw new Truncated(`unknown ${key} ${tag}`)
    return schema
  }
  return {
    minBytes: 1 + Math.min(...[...schemas.values()].map(({ minBytes }) => minBytes)),
    variantOf,
    write(w, value) {
      const tag = tags.get(value[key])
      assert(tag !== undefined, 'the variant is declared')
      variantOf(tag).write(w.u8(tag), value)
    },
    read: (r) => variantOf(r.u8()).read(r),
  }
}

/** For a union without a discriminant: `indexOf` picks the schema, and the index is its u8 tag. */
export function oneOf<T>(
  schemas: readonly (Omit<Schema<NoInfer<T>>, 'write'> & AnySchema)[],
  indexOf: (value: T) => number,
): Schema<T> {
  const at = (index: number): Schema<T> => {
    const schema = schemas[index]
    if (schema === undefined) throw new Truncated(`unknown variant ${index}`)
    return schema as Schema<T>
  }
  return {
    minBytes: 1 + Math.min(...schemas.map(({ minBytes }) => minBytes)),
    write(w, value) {
      const index = indexOf(value)
      at(index).write(w.u8(index), value)
    },
    read: (r) => at(r.u8()).read(r),
  }
}
