// The limits of decoding. docs/reference/schema-decoding.md lists them for users.

const MIB = 1024 * 1024

/** Of one key or value, and of its JSON. */
export const VALUE_BYTES_MAX: number = 4 * MIB
export const DEPTH_MAX = 64
/** The elements of all arrays and maps in one Avro value. They may take no bytes at all. */
export const ELEMENTS_MAX = 1_000_000
/** Of a schema together with all that it refers to. */
export const SCHEMA_BYTES_MAX: number = MIB
export const REFERENCES_MAX = 100
export const HEAP_MIB = 128
/** A batch ends at this size or after DECODER_BATCH_MS, so that other callers get their turn. */
export const BATCH_BYTES: number = MIB

export function tooLarge(what: string, bytesMax: number): string {
  return `${what} is larger than ${bytesMax / MIB} MiB`
}
