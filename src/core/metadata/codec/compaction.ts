// BeginCompaction   16B topic id, job
// AbortCompaction   16B topic id, i64 generation
// CommitCompaction  16B topic id, i64 generation, list {u32 range, list i64 inputs, list output},
//                   list checkpoint. Version 2 also checks the outputs' replicas.
//
// state       i64 next generation, list {i64 generation, job}, list checkpoint
// job         u32 first partition, u32 end partition, u32 outputs, 16B owner
// output      i64 segment, i64 generation, i64 opened at, i64 end entry, i64 bytes, text digest,
//             replicas, first offsets
// checkpoint  i64 clean offset, i64 tombstone offset, i64 tombstone time

import { type ByteReader, type ByteWriter, readList, writeList } from '../../../base/cursor.ts'
import { readNodeId, readNodeIds, readTopicId, writeNodeIds } from '../../../model/id-bytes.ts'
import type {
  CleanerCheckpoint,
  CompactionJob,
  CompactionState,
} from '../../../model/topic/compaction.ts'
import type {
  AbortCompaction,
  BeginCompaction,
  CommitCompaction,
  CompactedSegment,
} from '../compaction-commands.ts'
import { readOffsets, writeOffsets } from '../fields.ts'

const JOB_BYTES = 36
const CHECKPOINT_BYTES = 24
const REPLACEMENT_BYTES_MIN = 12
const OUTPUT_BYTES_MIN = 46

export function writeBeginCompaction(w: ByteWriter, command: BeginCompaction): void {
  writeJob(w.hex(command.topicId), command)
}
export function readBeginCompaction(r: ByteReader): BeginCompaction {
  return { kind: 'BeginCompaction', topicId: readTopicId(r), ...readJob(r) }
}

export function writeAbortCompaction(w: ByteWriter, command: AbortCompaction): void {
  w.hex(command.topicId).i64(command.generation)
}
export function readAbortCompaction(r: ByteReader): AbortCompaction {
  return { kind: 'AbortCompaction', topicId: readTopicId(r), generation: r.u53() }
}

export function writeCommitCompaction(w: ByteWriter, command: CommitCompaction): void {
  w.hex(command.topicId).i64(command.generation)
  writeList(w, command.replacements, (_, { range, inputs, outputs }) => {
    writeOffsets(w.u32(range), inputs)
    writeList(w, outputs, writeOutput)
  })
  writeList(w, command.checkpoints, writeCheckpoint)
}
export function readCommitCompaction(r: ByteReader, version: number): CommitCompaction {
  return {
    kind: 'CommitCompaction',
    topicId: readTopicId(r),
    generation: r.u53(),
    replacements: readList(r, REPLACEMENT_BYTES_MIN, () => ({
      range: r.u32(),
      inputs: readOffsets(r),
      outputs: readList(r, OUTPUT_BYTES_MIN, readOutput),
    })),
    checkpoints: readList(r, CHECKPOINT_BYTES, readCheckpoint),
    ...(version >= 2 && { checkReplicas: true }),
  }
}

export function writeCompactionState(w: ByteWriter, state: CompactionState): void {
  w.i64(state.nextGeneration)
  writeList(w, state.jobs, (_, job) => writeJob(w.i64(job.generation), job))
  writeList(w, state.checkpoints, writeCheckpoint)
}
export function readCompactionState(r: ByteReader): CompactionState {
  return {
    nextGeneration: r.u53(),
    jobs: readList(r, JOB_BYTES, () => ({ generation: r.u53(), ...readJob(r) })),
    checkpoints: readList(r, CHECKPOINT_BYTES, readCheckpoint),
  }
}

function writeJob(w: ByteWriter, job: Omit<CompactionJob, 'generation'>): void {
  w.u32(job.firstPartition).u32(job.endPartition).u32(job.outputs).hex(job.owner)
}
function readJob(r: ByteReader): Omit<CompactionJob, 'generation'> {
  return { firstPartition: r.u32(), endPartition: r.u32(), outputs: r.u32(), owner: readNodeId(r) }
}

function writeOutput(w: ByteWriter, output: CompactedSegment): void {
  w.i64(output.segment).i64(output.generation).i64(output.openedAtMs)
  w.i64(output.endEntry).i64(output.bytes).text(output.digest)
  writeNodeIds(w, output.replicas)
  writeOffsets(w, output.firstOffsets)
}
function readOutput(r: ByteReader): CompactedSegment {
  return {
    segment: r.u53(),
    generation: r.u53(),
    openedAtMs: r.u53(),
    endEntry: r.u53(),
    bytes: r.u53(),
    digest: r.text(),
    replicas: readNodeIds(r),
    firstOffsets: readOffsets(r),
  }
}

function writeCheckpoint(w: ByteWriter, checkpoint: CleanerCheckpoint): void {
  w.i64(checkpoint.cleanOffset).i64(checkpoint.tombstoneOffset).i64(checkpoint.tombstoneTimeMs)
}
function readCheckpoint(r: ByteReader): CleanerCheckpoint {
  return { cleanOffset: r.u53(), tombstoneOffset: r.u53(), tombstoneTimeMs: r.u53() }
}
