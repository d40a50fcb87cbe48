// How commands.ts declares a command. A command's body has numbered versions, from 1 on: first the
// `older` ones, which are only read, then `fields`, then `fields` followed by the `extension`.

import type { ByteReader, ByteWriter } from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'

interface Declaration<F extends s.Fields, Added extends s.Fields> {
  /** Never changes its meaning. */
  readonly number: number
  /** The feature level at which every broker reads the command and applies it alike. */
  readonly level: number
  readonly fields: F
  /** Fields that a later release added. They are written, and need their level, only if set. */
  readonly extension?: { readonly level: number; readonly fields: Added }
  readonly older?: readonly ((r: ByteReader) => NoInfer<s.Struct<F>>)[]
  /** The policy keys in the body, which have feature levels of their own. */
  readonly policyOf?: (body: s.Struct<F>) => Partial<TopicPolicy>
}

export interface CommandSchema<Body> {
  readonly number: number
  /** The decoder of each version. */
  readonly readers: readonly ((r: ByteReader) => Body)[]
  /** The version of the lowest level that holds the body. */
  versionFor(body: Body): Version<Body>
  policyOf(body: Body): Partial<TopicPolicy>
}

interface Version<Body> {
  readonly version: number
  readonly level: number
  write(w: ByteWriter, body: Body): void
}

export function command<F extends s.Fields, Added extends s.Fields = Record<never, never>>(
  declaration: Declaration<F, Added>,
): CommandSchema<s.Struct<F> & Partial<s.Struct<Added>>> {
  type Body = s.Struct<F> & Partial<s.Struct<Added>>
  const { number, level, fields, extension, older = [], policyOf = () => ({}) } = declaration
  const versionOf = (all: s.Fields, itsLevel: number, version: number) => ({
    ...(s.struct(all) as unknown as s.Schema<Body>),
    level: itsLevel,
    version,
  })
  const base = versionOf(fields, level, older.length + 1)
  const readers = [...(older as readonly ((r: ByteReader) => Body)[]), base.read]
  if (extension === undefined) return { number, readers, versionFor: () => base, policyOf }
  const extended = versionOf({ ...fields, ...extension.fields }, extension.level, base.version + 1)
  const added = Object.keys(extension.fields) as (keyof Body)[]
  return {
    number,
    readers: [...readers, extended.read],
    versionFor: (body) => (added.some((name) => isSet(body[name])) ? extended : base),
    policyOf,
  }
}

function isSet(value: unknown): boolean {
  return value !== undefined && value !== false
}
