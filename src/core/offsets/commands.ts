// The records of the offsets log. The key is the group name. The value is:
//
//   u8 format (1), u8 command type, i64 wall time in ms, the command's fields

import { ByteReader, ByteWriter, Truncated, writeList } from '../../base/cursor.ts'
import type {
  AdvanceRequest,
  ClaimRequest,
  CommitRequest,
  ResetRequest,
  SaveGroupRequest,
  TopicPartition,
} from '../../model/group/offsets.ts'
import {
  readClaim,
  readCommit,
  readMembers,
  readOffset,
  readPartition,
  readPartitionList,
  readReset,
  writeClaim,
  writeCommit,
  writeMembers,
  writeOffset,
  writePartition,
  writeReset,
} from '../../model/group/offsets-codec.ts'

const FORMAT = 1
/** Stored by index. */
const TYPES = [
  'claim',
  'commit',
  'reset',
  'advance',
  'save',
  'remove',
  'delete',
  'touch',
  'expire',
] as const

/** A command that is rejected if a claim or save has changed the group's version. */
interface Conditional {
  readonly group: string
  readonly version: number
}

export type OffsetCommand =
  | ({ readonly type: 'claim' } & ClaimRequest)
  | ({ readonly type: 'commit' } & CommitRequest)
  | ({ readonly type: 'reset' } & ResetRequest & Conditional)
  | ({ readonly type: 'advance' } & AdvanceRequest)
  | ({ readonly type: 'save' } & SaveGroupRequest)
  | ({ readonly type: 'remove'; readonly partitions: readonly TopicPartition[] } & Conditional)
  | ({ readonly type: 'delete' } & Conditional)
  | { readonly type: 'touch'; readonly group: string }
  | { readonly type: 'expire'; readonly group: string; readonly activeAtMs: number }

export function encodeCommand(command: OffsetCommand, timeMs: number): Uint8Array {
  const w = new ByteWriter().u8(FORMAT).u8(TYPES.indexOf(command.type)).i64(timeMs)
  switch (command.type) {
    case 'claim':
      writeClaim(w, command)
      break
    case 'commit':
      writeCommit(w, command)
      break
    case 'reset':
      writeReset(w.i64(command.version), command)
      break
    case 'advance':
      writeOffset(w.text(command.group).i64(command.expected), command)
      break
    case 'save':
      w.text(command.group).i64(command.version).i64(command.generation).blob(command.record)
      writeMembers(w, command.members)
      break
    case 'remove':
      writeList(w.text(command.group).i64(command.version), command.partitions, writePartition)
      break
    case 'delete':
      w.text(command.group).i64(command.version)
      break
    case 'touch':
      w.text(command.group)
      break
    case 'expire':
      w.text(command.group).i64(command.activeAtMs)
      break
  }
  return w.finish()
}

/** Throws Truncated. */
export function decodeCommand(bytes: Uint8Array): { command: OffsetCommand; timeMs: number } {
  const r = new ByteReader(bytes)
  const format = r.u8()
  const type = TYPES[r.u8()]
  if (format !== FORMAT || type === undefined) throw new Truncated('unknown format or command')
  const decoded = { timeMs: r.i64(), command: readFields(r, type) }
  r.done()
  return decoded
}

function readFields(r: ByteReader, type: OffsetCommand['type']): OffsetCommand {
  switch (type) {
    case 'claim':
      return { type, ...readClaim(r) }
    case 'commit':
      return { type, ...readCommit(r) }
    case 'reset':
      return { type, version: r.u53(), ...readReset(r) }
    case 'advance':
      return { type, group: r.text(), expected: r.i64(), ...readOffset(r) }
    case 'save':
      return {
        type,
        group: r.text(),
        version: r.u53(),
        generation: r.i64(),
        record: new Uint8Array(r.blob()),
        members: readMembers(r),
      }
    case 'remove':
      return {
        type,
        group: r.text(),
        version: r.u53(),
        partitions: readPartitionList(r, readPartition),
      }
    case 'delete':
      return { type, group: r.text(), version: r.u53() }
    case 'touch':
      return { type, group: r.text() }
    case 'expire':
      return { type, group: r.text(), activeAtMs: r.i64() }
  }
}
