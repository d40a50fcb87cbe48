// The records of the offsets log. The key is the group name. The value is:
//
//   u8 format (1), u8 command type, i64 wall time in ms, the command's fields

import { ByteReader, ByteWriter, Truncated } from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'
import {
  ADVANCE_REQUEST,
  CLAIM_REQUEST,
  COMMIT_REQUEST,
  groupPartitionList,
  RESET_REQUEST,
  SAVE_GROUP_REQUEST,
  TOPIC_PARTITION,
} from '../../model/group/offsets.ts'

const FORMAT = 1

/** A command with a `version` is rejected if a claim or save has changed the group's version. */
const COMMANDS = {
  claim: s.variant(0, CLAIM_REQUEST),
  commit: s.variant(1, COMMIT_REQUEST),
  reset: s.variant(2, { version: s.u53, ...RESET_REQUEST }),
  advance: s.variant(3, ADVANCE_REQUEST),
  save: s.variant(4, SAVE_GROUP_REQUEST),
  remove: s.variant(5, {
    group: s.text,
    version: s.u53,
    partitions: groupPartitionList(TOPIC_PARTITION),
  }),
  delete: s.variant(6, { group: s.text, version: s.u53 }),
  touch: s.variant(7, { group: s.text }),
  expire: s.variant(8, { group: s.text, activeAtMs: s.i64 }),
}
const { variantOf } = s.union('type', COMMANDS)
export type OffsetCommand = s.Union<'type', typeof COMMANDS>

export function encodeCommand(command: OffsetCommand, timeMs: number): Uint8Array {
  const { tag } = COMMANDS[command.type]
  const w = new ByteWriter().u8(FORMAT).u8(tag).i64(timeMs)
  variantOf(tag).write(w, command)
  return w.finish()
}

/** Throws Truncated. */
export function decodeCommand(bytes: Uint8Array): { command: OffsetCommand; timeMs: number } {
  const r = new ByteReader(bytes)
  if (r.u8() !== FORMAT) throw new Truncated('unknown format')
  const schema = variantOf(r.u8())
  const decoded = { timeMs: r.i64(), command: schema.read(r) }
  r.done()
  return decoded
}
