// The notation for Kafka message schemas, and the types derived from it. Fields are in wire order.
//
//   'int32'                  int8, int16, int32, int64, float64, bool, string, uuid, bytes, records
//   'int32[]'  'string?'     an array; a nullable value
//   ['[]', { ... }]          an array of structs; '{}' is a single struct
//
// Options follow the type, separated by spaces:
//
//   3+  0-12                 the versions that have the field
//   default=-1               the value when absent; otherwise null if nullable, else zero or empty
//   nullFrom=12              earlier versions cannot carry null, and send an empty value instead
//   tag=0                    a tagged field

export type FieldSchema = string | readonly [string, StructSchema]

export interface StructSchema {
  readonly [field: string]: FieldSchema
}

export interface ApiSchema {
  readonly name: string
  readonly key: number
  /** The lowest and highest supported version. */
  readonly versions: readonly [number, number]
  /** The first version with compact lengths and tagged fields. */
  readonly flexibleFrom?: number
  readonly request: StructSchema
  readonly response: StructSchema
}

interface Primitives<Records> {
  int8: number
  int16: number
  int32: number
  /** Clamped to the safe integer range. */
  int64: number
  float64: number
  bool: boolean
  string: string
  /** 32 hexadecimal digits. */
  uuid: string
  /** Decoded as a view of the frame: copy it before keeping it. */
  bytes: Uint8Array
  records: Records
}

type Value<Spec, Struct, Records> = Spec extends `${infer Type} ${string}`
  ? Value<Type, Struct, Records>
  : Spec extends `${infer Type}?`
    ? Value<Type, Struct, Records> | null
    : Spec extends `${infer Type}[]`
      ? readonly Value<Type, Struct, Records>[]
      : Spec extends keyof Primitives<Records>
        ? Primitives<Records>[Spec]
        : Struct

/** A decoded struct. Fields that its version lacks have their defaults. */
export type Decoded<S> = {
  readonly [K in keyof S]: S[K] extends readonly [infer Spec, infer Struct]
    ? Value<Spec, Decoded<Struct>, Uint8Array>
    : Value<S[K], never, Uint8Array>
}

/** A struct to encode. Omitted fields get their defaults, and records are a list of batches. */
export type Encodable<S> = {
  readonly [K in keyof S]?:
    | undefined
    | (S[K] extends readonly [infer Spec, infer Struct]
        ? Value<Spec, Encodable<Struct>, readonly Uint8Array[]>
        : Value<S[K], never, readonly Uint8Array[]>)
}

export type RequestOf<A extends ApiSchema> = Decoded<A['request']>
export type ResponseOf<A extends ApiSchema> = Encodable<A['response']>
/** The element type of an array field. */
export type Item<List> = List extends readonly (infer Element)[] ? Element : never

export const ZERO_UUID: string = '0'.repeat(32)
