// Binary encoding of the commands in the metadata log: u8 number, u8 version, body.
//
// A command is written in the version of the lowest level that can hold it, so its proposer decides
// the level by the fields that it sets. An unknown number or version, or trailing bytes, throws
// Truncated, so that a newer broker's command is never partly applied.

import { assert } from '../../base/assert.ts'
import { ByteReader, ByteWriter, Truncated } from '../../base/cursor.ts'
import type { Requirement } from '../../model/cluster/versions.ts'
import { policyRequirement } from '../../model/topic/policy-keys.ts'
import type { CommandSchema } from './command-schema.ts'
import { COMMANDS, type Command, type CommandKind } from './commands.ts'

const SCHEMAS: Readonly<Record<CommandKind, CommandSchema<object>>> = COMMANDS
const KINDS = Object.keys(SCHEMAS) as CommandKind[]
const BY_NUMBER = new Map(KINDS.map((kind) => [SCHEMAS[kind].number, kind]))
assert(BY_NUMBER.size === KINDS.length, 'each metadata command has its own number')

/** The feature level at which every broker can read the encoded command, and applies it alike. */
export function requirementOf(command: Command): Requirement {
  const schema = SCHEMAS[command.kind]
  const { level } = schema.versionFor(command)
  const content = policyRequirement(schema.policyOf(command))
  return content.level > level ? content : { feature: command.kind, level }
}

export function encodeCommand(command: Command): Uint8Array {
  const schema = SCHEMAS[command.kind]
  const body = schema.versionFor(command)
  const w = new ByteWriter().u8(schema.number).u8(body.version)
  body.write(w, command)
  // Copy to an exact-size buffer, because the Raft log retains it.
  return new Uint8Array(w.finish())
}

/** Throws Truncated. */
export function decodeCommand(bytes: Uint8Array): Command {
  const r = new ByteReader(bytes)
  const number = r.u8()
  const kind = BY_NUMBER.get(number)
  if (kind === undefined) throw new Truncated(`there is no metadata command ${number}`)
  const version = r.u8()
  const read = SCHEMAS[kind].readers[version - 1]
  if (read === undefined) {
    throw new Truncated(`metadata command ${number} has unsupported version ${version}`)
  }
  const command = { kind, ...read(r) } as Command
  r.done()
  return command
}
