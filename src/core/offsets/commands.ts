// The records of the offsets log. The key is the group name. The value is:
//
//   u8 format (1), u8 command type, i64 wall time in ms, the command's fields
//
// Format 2 is a command with offsets, followed by an i32 leader epoch for each of them, -1 for none.
//
// In a transactional batch, the offsets stay pending until the transaction's marker.

import { ByteReader, ByteWriter, Truncated } from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'
import { BASE_FEATURE_LEVEL, FEATURE_LEVEL_6 } from '../../model/cluster/versions.ts'
import {
  ADVANCE_REQUEST,
  CLAIM_REQUEST,
  COMMIT_REQUEST,
  groupPartitionList,
  NO_LEADER_EPOCH,
  OFFSET_COMMIT,
  type OffsetCommit,
  RESET_REQUEST,
  SAVE_GROUP_REQUEST,
  TOPIC_PARTITION,
  withLeaderEpoch,
} from '../../model/group/offsets.ts'
import {
  NEW_RECORD_REQUEST,
  PROGRESS_COMMIT,
  RESTORED_GROUP,
} from '../../model/group/progress-messages.ts'
import { TOPIC_ID } from '../../model/id-bytes.ts'

const FORMAT = 1
const FORMAT_WITH_EPOCHS = 2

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
  /** Only in a transaction: a Kafka producer's commit that names no member. */
  put: s.variant(9, { group: s.text, offsets: groupPartitionList(OFFSET_COMMIT) }),
  /** Adds the offsets that the group lacks, and leaves its members alone. */
  restore: s.variant(10, RESET_REQUEST),
  commitProgress: s.variant(11, PROGRESS_COMMIT),
  restoreProgress: s.variant(12, RESTORED_GROUP),
  request: s.variant(13, NEW_RECORD_REQUEST),
  discardProgress: s.variant(14, {
    group: s.text,
    partitions: groupPartitionList(TOPIC_PARTITION),
  }),
  /** The claim of a member that continues from the stored progress. */
  claimProgress: s.variant(15, CLAIM_REQUEST),
  /** Names all topics to which no member subscribes. Needs feature level 6. */
  drop: s.variant(16, { group: s.text, topicIds: s.list(TOPIC_ID) }),
  /** Fails if the group was written after `activeAtMs`. Needs feature level 6. */
  markIdle: s.variant(17, { group: s.text, activeAtMs: s.i64 }),
}
const { variantOf } = s.union('type', COMMANDS)
export type OffsetCommand = s.Union<'type', typeof COMMANDS>

export function encodeCommand(command: OffsetCommand, timeMs: number): Uint8Array {
  const { tag } = COMMANDS[command.type]
  const offsets: readonly OffsetCommit[] = 'offsets' in command ? command.offsets : []
  const hasEpochs = offsets.some(({ leaderEpoch }) => leaderEpoch !== undefined)
  const w = new ByteWriter()
    .u8(hasEpochs ? FORMAT_WITH_EPOCHS : FORMAT)
    .u8(tag)
    .i64(timeMs)
  variantOf(tag).write(w, command)
  if (hasEpochs) for (const { leaderEpoch } of offsets) w.i32(leaderEpoch ?? NO_LEADER_EPOCH)
  return w.finish()
}

/** The feature level that an encoded command needs. */
export function levelOfCommand([, tag = 0]: Uint8Array): number {
  return tag >= COMMANDS.drop.tag ? FEATURE_LEVEL_6 : BASE_FEATURE_LEVEL
}

/** Throws Truncated. */
export function decodeCommand(bytes: Uint8Array): { command: OffsetCommand; timeMs: number } {
  const r = new ByteReader(bytes)
  const format = r.u8()
  if (format !== FORMAT && format !== FORMAT_WITH_EPOCHS) throw new Truncated('unknown format')
  const schema = variantOf(r.u8())
  const timeMs = r.i64()
  const fields = schema.read(r)
  const command = format === FORMAT ? fields : readLeaderEpochs(r, fields)
  r.done()
  return { timeMs, command }
}

function readLeaderEpochs(r: ByteReader, command: OffsetCommand): OffsetCommand {
  const read = <T extends OffsetCommit>(commit: T): T => withLeaderEpoch(commit, r.i32())
  if (command.type === 'commit') return { ...command, offsets: command.offsets.map(read) }
  if (command.type === 'reset' || command.type === 'put')
    return { ...command, offsets: command.offsets.map(read) }
  throw new Truncated(`a ${command.type} command has no leader epochs`)
}
