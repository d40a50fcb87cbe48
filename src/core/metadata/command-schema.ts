// How commands.ts declares a command. A command's body has numbered versions, from 1 on: first the
// `older` ones, which are only read, then `fields`, then `fields` followed by the `extension`, then
// those followed by the `secondExtension`.

import type { ByteReader, ByteWriter } from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'

interface Declaration<F extends s.Fields, Added extends s.Fields, Second extends s.Fields> {
  /** Never changes its meaning. */
  readonly number: number
  /** The feature level at which every broker reads the command and applies it alike. */
  readonly level: number
  readonly fields: F
  /** Fields that a later release added. They are written, and need their level, only if set. */
  readonly extension?: { readonly level: number; readonly fields: Added }
  /** Fields of a still later release. If they are set, those of `extension` must be too. */
  readonly secondExtension?: { readonly level: number; readonly fields: Second }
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

export function command<
  F extends s.Fields,
  Added extends s.Fields = Record<never, never>,
  Second extends s.Fields = Record<never, never>,
>(
  declaration: Declaration<F, Added, Second>,
): CommandSchema<s.Struct<F> & Partial<s.Struct<Added>> & Partial<s.Struct<Second>>> {
  type Body = s.Struct<F> & Partial<s.Struct<Added>> & Partial<s.Struct<Second>>
  const { number, extension, secondExtension, older = [], policyOf = () => ({}) } = declaration
  const steps = [declaration, extension, secondExtension].filter((step) => step !== undefined)
  const versions = steps.map(({ level, fields }, index) => {
    const all: s.Fields = Object.assign({}, ...steps.slice(0, index + 1).map((step) => step.fields))
    const added = Object.keys(fields) as (keyof Body)[]
    return {
      ...(s.struct(all) as unknown as s.Schema<Body>),
      level,
      version: older.length + index + 1,
      isNeeded: (body: Body) => added.some((name) => isSet(body[name])),
    }
  })
  const base = versions[0] as Version<Body>
  const extended = versions.slice(1)
  return {
    number,
    readers: [
      ...(older as readonly ((r: ByteReader) => Body)[]),
      ...versions.map(({ read }) => read),
    ],
    versionFor: (body) => extended.findLast(({ isNeeded }) => isNeeded(body)) ?? base,
    policyOf,
  }
}

function isSet(value: unknown): boolean {
  return value !== undefined && value !== false
}
