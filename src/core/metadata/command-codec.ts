// Binary encoding of commands in the metadata log:
//
//   0  u8  kind      the numbers below never change their meaning
//   1  u8  version   of this kind's body; all are read
//   2      body      codec/ has one file per family
//
// Each version has a feature level. A command is written in the version of the lowest level that
// can hold it, so its proposer decides the level by the fields that it sets.
//
// An unknown kind or version, or trailing bytes, throws Truncated, so that a newer broker's command
// is never partly applied.

import { ByteReader, ByteWriter } from '../../base/cursor.ts'
import {
  BASE_FEATURE_LEVEL,
  FEATURE_LEVEL_2,
  type Requirement,
} from '../../model/cluster/versions.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import { policyRequirement } from '../../model/topic/policy-keys.ts'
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
  writeDropEmptySegments,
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
  /** The feature level of each version, from version 1 on. */
  readonly levels: readonly number[]
  /** The version to write. Default: the newest at the level of the first. */
  readonly versionFor?: (command: CommandOf<K>) => number
  /** The policy keys in the body, which have feature levels of their own. */
  readonly policyOf?: (command: CommandOf<K>) => Partial<TopicPolicy>
  readonly write: (w: ByteWriter, command: CommandOf<K>) => void
  readonly read: (r: ByteReader, version: number) => CommandOf<K>
}

const BASE = BASE_FEATURE_LEVEL

const CODECS: { readonly [K in CommandKind]: Codec<K> } = {
  CreateTopic: {
    number: 1,
    levels: [BASE, BASE],
    policyOf: ({ policy }) => policy,
    write: writeCreateTopic,
    read: readCreateTopic,
  },
  DeleteTopic: { number: 2, levels: [BASE], write: writeDeleteTopic, read: readDeleteTopic },
  AlterTopic: {
    number: 3,
    levels: [BASE, BASE],
    policyOf: ({ changes }) => changes,
    write: writeAlterTopic,
    read: readAlterTopic,
  },
  AddPartitions: {
    number: 4,
    levels: [BASE, FEATURE_LEVEL_2],
    versionFor: ({ scaleRetention }) => (scaleRetention ? 2 : 1),
    write: writeAddPartitions,
    read: readAddPartitions,
  },
  RollSegment: { number: 5, levels: [BASE, BASE], write: writeRollSegment, read: readRollSegment },
  CancelEnd: { number: 6, levels: [BASE], write: writeCancelEnd, read: readCancelEnd },
  SplitRange: { number: 7, levels: [BASE], write: writeSplitRange, read: readSplitRange },
  MergeRange: { number: 8, levels: [BASE], write: writeMergeRange, read: readMergeRange },
  ReassignSegment: {
    number: 9,
    levels: [BASE, BASE],
    write: writeReassignSegment,
    read: readReassignSegment,
  },
  DropSegments: {
    number: 10,
    levels: [BASE, FEATURE_LEVEL_2],
    versionFor: ({ seen }) => (seen === undefined ? 1 : 2),
    write: writeDropSegments,
    read: readDropSegments,
  },
  DropEmptySegments: {
    number: 17,
    levels: [BASE],
    write: writeDropEmptySegments,
    read: readDropEmptySegments,
  },
  SetLogStart: { number: 11, levels: [BASE], write: writeSetLogStart, read: readSetLogStart },
  AllocateProducerIds: { number: 12, levels: [BASE], write: writeAllocate, read: readAllocate },
  FoundCluster: { number: 13, levels: [BASE], write: writeFoundCluster, read: readFoundCluster },
  AddNode: { number: 14, levels: [BASE], write: writeAddNode, read: readAddNode },
  AddNumberedNode: {
    number: 50,
    levels: [BASE],
    write: writeAddNumberedNode,
    read: readAddNumberedNode,
  },
  SetNodeRole: { number: 15, levels: [BASE], write: writeSetNodeRole, read: readSetNodeRole },
  SettleSegment: {
    number: 16,
    levels: [BASE, BASE],
    write: writeSettleSegment,
    read: readSettleSegment,
  },
  BeginCompaction: {
    number: 24,
    levels: [BASE],
    write: writeBeginCompaction,
    read: readBeginCompaction,
  },
  CommitCompaction: {
    number: 25,
    levels: [BASE, FEATURE_LEVEL_2],
    versionFor: ({ checkReplicas }) => (checkReplicas ? 2 : 1),
    write: writeCommitCompaction,
    read: readCommitCompaction,
  },
  AbortCompaction: {
    number: 26,
    levels: [BASE],
    write: writeAbortCompaction,
    read: readAbortCompaction,
  },
  SetSupportedLevel: {
    number: 60,
    levels: [BASE],
    write: writeSetSupportedLevel,
    read: readSetSupportedLevel,
  },
  AlterAccess: { number: 30, levels: [BASE], write: writeAlterAccess, read: readAlterAccess },
  BootstrapAdmin: {
    number: 31,
    levels: [BASE],
    write: writeBootstrapAdmin,
    read: readBootstrapAdmin,
  },
}

const BY_NUMBER: ReadonlyMap<number, Codec<CommandKind>> = new Map(
  Object.values(CODECS).map((codec) => [codec.number, codec as unknown as Codec<CommandKind>]),
)

function codecOf({ kind }: Command): Codec<CommandKind> {
  return CODECS[kind] as unknown as Codec<CommandKind>
}

function versionOf(command: Command): number {
  const { versionFor, levels } = codecOf(command)
  return versionFor?.(command) ?? levels.findLastIndex((level) => level === levels[0]) + 1
}

/** The feature level at which every broker can read the encoded command, and applies it alike. */
export function requirementOf(command: Command): Requirement {
  const { levels, policyOf } = codecOf(command)
  const body = { feature: command.kind, level: levels[versionOf(command) - 1] as number }
  const keys = policyOf === undefined ? body : policyRequirement(policyOf(command))
  return keys.level > body.level ? keys : body
}

export function encodeCommand(command: Command): Uint8Array {
  const codec = codecOf(command)
  const w = new ByteWriter()
  w.u8(codec.number).u8(versionOf(command))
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
  if (version < 1 || version > codec.levels.length) {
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
