// Checks the ids of `produce --id-field`. Records that share an id by mistake would be dropped.

import { ID_BYTES_MAX } from '../../model/batch/deduplication.ts'
import type { InputOptions } from './types.ts'

/**
 * How spreadsheets and floating-point printers write a long number, such as 1.23457E+17. With
 * neither a point nor a sign, as in 1e234567, it is more likely hexadecimal.
 */
const ROUNDED = /^-?(\d[.,]\d+e[+-]?\d+|\de\+\d+|\d{16,}[.,]0+)$/i
/** The texts that databases and programming languages export for a missing value. */
const MISSING = /^(\\N|-+|[(<[]?(null|nil|none|undefined|nan|n\/?a)[)>\]]?)$/i
/** Such as #N/A, #REF! and their translations, or the #### of a narrow column. */
const SPREADSHEET_ERROR = /^#(NV|\p{L}\/\p{L}|[¡¿]?[\p{L}/]+0?[!?]|#+)$/iu

/** Why this text cannot be an id, if it cannot. */
export function idFault(id: string, { literalIds }: InputOptions): string | undefined {
  const trimmed = id.trim()
  if (trimmed === '') return 'the id is empty'
  const bytes = Buffer.byteLength(id)
  if (bytes > ID_BYTES_MAX) return `the id has ${bytes} bytes, and the limit is ${ID_BYTES_MAX}`
  if (literalIds) return undefined
  const doubt = (what: string, remedy: string): string =>
    `the id ${trimmed} looks like ${what}, which other records may share; ${remedy}, or add --literal-ids if it is a real id`
  if (ROUNDED.test(trimmed)) return doubt('a rounded number', 'export the ids as text')
  if (MISSING.test(trimmed) || SPREADSHEET_ERROR.test(trimmed))
    return doubt('a missing value', 'give the record an id of its own')
  return undefined
}
