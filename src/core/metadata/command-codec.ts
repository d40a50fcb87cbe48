// Binary encoding of commands in the metadata log:
//
//   0  u8  kind      the numbers below never change their meaning
//   1  u8  version   of this kind's body; the newest is written, older ones are read as well
//   2      body      codec/ has one file per family
//
// An unknown kind or version, or trailing bytes, throws Truncated, so that a newer broker's command
// is never partly applied.

import { ByteReader, ByteWriter } from '../../base/cursor.ts'
import {
  readAlterAccess,
  readBootstrapAdmin,
  writeAlterAccess,
  writeBootstrapAdmin,
} from './codec/access.ts'
import {
  readAddNode,
  readAddNumberedNode,
  readFoundCluster,
  readSetNodeRole,
  readSetSupportedLevel,
  writeAddNode,
  writeAddNumberedNode,
  writeFoundCluster,
  writeSetNodeRole,
  writeSetSupportedLevel,
} from './codec/cluster.ts'
import {
  readAbortCompaction,
  readBeginCompaction,
  readCommitCompaction,
  writeAbortCompaction,
  writeBeginCompaction,
  writeCommitCompaction,
} from './codec/compaction.ts'
import { readMergeRange, readSplitRange, writeMergeRange, writeSplitRange } from './codec/ranges.ts'
import {
  readDropEmptySegments,
  readDropSegments,
  readSetLogStart,
  writeDropSegments,
  writeSetLogStart,
} from './codec/retention.ts'
import {
  readCancelEnd,
  readReassignSegment,
  readRollSegment,
  readSettleSegment,
  writeCancelEnd,
  writeReassignSegment,
  writeRollSegment,
  writeSettleSegment,
} from './codec/segments.ts'
import {
  readAddPartitions,
  readAlterTopic,
  readCreateTopic,
  readDeleteTopic,
  writeAddPartitions,
  writeAlterTopic,
  writeCreateTopic,
  writeDeleteTopic,
} from './codec/topics.ts'
import type { AllocateProducerIds, Command, CommandKind, CommandOf } from './commands.ts'
import { malformed } from './fields.ts'

interface Codec<K extends CommandKind> {
  readonly number: number
  /** The version written. Default: 1. */
  readonly version?: number
  readonly write: (w: ByteWriter, command: CommandOf<K>) => void
  readonly read: (r: ByteReader, version: number) => CommandOf<K>
}

const FIRST_VERSION = 1

const CODECS: { readonly [K in CommandKind]: Codec<K> } = {
  CreateTopic: { number: 1, version: 2, write: writeCreateTopic, read: readCreateTopic },
  DeleteTopic: { number: 2, write: writeDeleteTopic, read: readDeleteTopic },
  AlterTopic: { number: 3, version: 2, write: writeAlterTopic, read: readAlterTopic },
  AddPartitions: { number: 4, write: writeAddPartitions, read: readAddPartitions },
  RollSegment: { number: 5, version: 2, write: writeRollSegment, read: readRollSegment },
  CancelEnd: { number: 6, write: writeCancelEnd, read: readCancelEnd },
  SplitRange: { number: 7, write: writeSplitRange, read: readSplitRange },
  MergeRange: { number: 8, write: writeMergeRange, read: readMergeRange },
  ReassignSegment: {
    number: 9,
    version: 2,
    write: writeReassignSegment,
    read: readReassignSegment,
  },
  DropSegments: { number: 10, write: writeDropSegments, read: readDropSegments },
  DropEmptySegments: { number: 17, write: writeDropSegments, read: readDropEmptySegments },
  SetLogStart: { number: 11, write: writeSetLogStart, read: readSetLogStart },
  AllocateProducerIds: { number: 12, write: writeAllocate, read: readAllocate },
  FoundCluster: { number: 13, write: writeFoundCluster, read: readFoundCluster },
  AddNode: { number: 14, write: writeAddNode, read: readAddNode },
  AddNumberedNode: { number: 50, write: writeAddNumberedNode, read: readAddNumberedNode },
  SetNodeRole: { number: 15, write: writeSetNodeRole, read: readSetNodeRole },
  SettleSegment: { number: 16, version: 2, write: writeSettleSegment, read: readSettleSegment },
  BeginCompaction: { number: 24, write: writeBeginCompaction, read: readBeginCompaction },
  CommitCompaction: { number: 25, write: writeCommitCompaction, read: readCommitCompaction },
  AbortCompaction: { number: 26, write: writeAbortCompaction, read: readAbortCompaction },
  SetSupportedLevel: { number: 60, write: writeSetSupportedLevel, read: readSetSupportedLevel },
  AlterAccess: { number: 30, write: writeAlterAccess, read: readAlterAccess },
  BootstrapAdmin: { number: 31, write: writeBootstrapAdmin, read: readBootstrapAdmin },
}

const BY_NUMBER: ReadonlyMap<number, Codec<CommandKind>> = new Map(
  Object.values(CODECS).map((codec) => [codec.number, codec as unknown as Codec<CommandKind>]),
)

export function encodeCommand(command: Command): Uint8Array {
  const codec = CODECS[command.kind] as unknown as Codec<CommandKind>
  const w = new ByteWriter()
  w.u8(codec.number).u8(codec.version ?? FIRST_VERSION)
  codec.write(w, command)
  // Copy to an exact-size buffer, because the Raft log retains it.
  return new Uint8Array(w.finish())
}

/** Throws Truncated. */
export function decodeCommand(bytes: Uint8Array): Command {
  const r = new ByteReader(bytes)
  const number = r.u8()
  const codec = BY_NUMBER.get(number)
  if (codec === undefined) throw malformed(`there is no metadata command ${number}`)
  const version = r.u8()
  if (version < FIRST_VERSION || version > (codec.version ?? FIRST_VERSION)) {
    throw malformed(`metadata command ${number} has unsupported version ${version}`)
  }
  const command = codec.read(r, version)
  r.done()
  return command
}

function writeAllocate(w: ByteWriter, command: AllocateProducerIds): void {
  w.u32(command.count)
}
function readAllocate(r: ByteReader): AllocateProducerIds {
  return { kind: 'AllocateProducerIds', count: r.u32() }
}
