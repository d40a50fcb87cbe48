// Codec for segment control messages. Each body follows its kind byte (message.ts).
//
//   9  lease-request    number seq │ number boot │ number oldest sync ms │ bool stopping │ bool disk full │ shards │ u32 count, { key │ choice why │ bool waited }
//   10 lease-answer     number seq │ shards │ u32 count, keys
//   11 ask-end          key │ number attempt │ choice why
//   12 give-end         key │ number boot │ number attempt │ number end │ number high watermark │ failed │ choice why
//   13 end-refused      key │ u16 error code │ text
//   14 fence            key
//   15 fence-answer     key │ number boot │ number end │ number high watermark │ optional text unsure
//   16 stage-order      key │ text token │ number end │ number tail from │ node ids │ optional child
//   17 stage-report     key │ text token │ u8 0 │ failed                                              failed
//                                        │ u8 1 │ u32 count, number next offsets │ text digest       stored
//                                        │ u8 2 │ number bytes                                       in progress
//   18 inspect          key
//   19 inspect-answer   key │ number boot │ u8 0 │ text digest            whole
//                                         │ u8 1 │ number end             part
//                                         │ u8 2 │ text                   damaged
//                                         │ u8 3 │ number end │ number ahead part, queued
//                                         │ u8 4 │ number digested        reading
//                                         │ u8 5 │ text digest │ number bytes      whole, with its size
//   20 troubles         u32 count, { key │ text │ bool stuck }
//   21 load-report      number free bytes │ number stored bytes │ u32 count, { key │ number rate }
//   22 move-range       key │ node ids
//   23 partition-load   key │ u32 count, { number partition │ number bytes }
//
//   child     number range │ number segment │ number first partition │ number end partition │ text join token
//   key       16B topic id │ number range │ number segment
//   shards    u32 count, { u32 shard │ number index }
//   failed    u8 count, { 16B node │ text why }

import { assert } from '../../base/assert.ts'
import {
  type ByteReader,
  type ByteWriter,
  readItems,
  readList,
  Truncated,
  writeList,
} from '../../base/cursor.ts'
import { ERRORS, type ErrorCode, errorCodeOf } from '../../base/errors.ts'
import {
  readNodeId,
  readNodeIds,
  readTopicId,
  writeId,
  writeNodeIds,
} from '../../model/id-bytes.ts'
import {
  END_REASONS,
  type FailedReplica,
  type FenceAnswer,
  type InspectAnswer,
  type LeadersEnd,
  type StageReport,
} from '../../model/segment/ends.ts'
import { isToken, type SegmentKey } from '../../model/segment/key.ts'
import type { ChildTarget, PartitionBytes } from '../../model/topic/resize.ts'
import {
  readChoice,
  readNumber,
  readOptional,
  writeChoice,
  writeNumber,
  writeOptional,
} from './fields.ts'
import type { RangeAlert, RangeRate, SegmentMessage, ShardAt, UnfitSegment } from './segments.ts'

export const SEGMENT_KINDS: readonly SegmentMessage['kind'][] = [
  'lease-request',
  'lease-answer',
  'ask-end',
  'give-end',
  'end-refused',
  'fence',
  'fence-answer',
  'stage-order',
  'stage-report',
  'inspect',
  'inspect-answer',
  'troubles',
  'load-report',
  'move-range',
  'partition-load',
]

const KEY_BYTES_MIN = 18
const SHARD_BYTES_MIN = 5
const FAILED_MAX = 255
const FAILED = 0
const STORED = 1
const MOVED = 2
const WHOLE = 0
const PART = 1
const DAMAGED = 2
const QUEUED = 3
const READING = 4
const WHOLE_SIZED = 5

export function writeSegmentMessage(w: ByteWriter, message: SegmentMessage): void {
  if (message.kind === 'lease-request') {
    writeNumber(w, message.seq)
    writeNumber(w, message.boot)
    writeNumber(w, message.oldestSyncMs)
    w.bool(message.stopping)
    w.bool(message.diskFull)
    writeList(w, message.shards, writeShard)
    writeList(w, message.unfit, writeUnfit)
  } else if (message.kind === 'lease-answer') {
    writeNumber(w, message.seq)
    writeList(w, message.shards, writeShard)
    writeList(w, message.withheld, writeKey)
  } else if (message.kind === 'load-report') {
    writeNumber(w, message.freeBytes)
    writeNumber(w, message.storedBytes)
    writeList(w, message.rates, writeRate)
  } else if (message.kind === 'troubles') {
    writeList(w, message.troubles, writeAlert)
  } else {
    writeKey(w, message.key)
    writeOfSegment(w, message)
  }
}

type OfSegment = Extract<SegmentMessage, { readonly key: SegmentKey }>
function writeOfSegment(w: ByteWriter, message: OfSegment): void {
  switch (message.kind) {
    case 'move-range':
      writeNodeIds(w, message.replicas)
      return
    case 'ask-end':
      writeNumber(w, message.attempt)
      writeChoice(w, END_REASONS, message.why)
      return
    case 'give-end':
      writeNumber(w, message.boot)
      writeGiven(w, message.given)
      return
    case 'end-refused':
      w.u16(ERRORS[message.code].number).text(message.text)
      return
    case 'fence-answer':
      writeAnswer(w, message.answer)
      return
    case 'stage-order':
      w.text(message.token)
      writeNumber(w, message.end)
      writeNumber(w, message.tailFrom)
      writeNodeIds(w, message.replicas)
      writeOptional(w, message.child, writeChild)
      return
    case 'partition-load':
      writeList(w, message.written, writePartitionBytes)
      return
    case 'stage-report':
      w.text(message.token)
      writeReport(w, message.report)
      return
    case 'inspect-answer':
      writeNumber(w, message.boot)
      writeInspected(w, message.answer)
      return
    case 'fence':
    case 'inspect':
  }
}

export function readSegmentMessage(r: ByteReader, kind: SegmentMessage['kind']): SegmentMessage {
  if (kind === 'lease-request') {
    return {
      kind,
      seq: readNumber(r),
      boot: readNumber(r),
      oldestSyncMs: readNumber(r),
      stopping: r.bool(),
      diskFull: r.bool(),
      shards: readList(r, SHARD_BYTES_MIN, readShard),
      unfit: readList(r, KEY_BYTES_MIN + 2, readUnfit),
    }
  }
  if (kind === 'lease-answer') {
    return {
      kind,
      seq: readNumber(r),
      shards: readList(r, SHARD_BYTES_MIN, readShard),
      withheld: readList(r, KEY_BYTES_MIN, readKey),
    }
  }
  if (kind === 'load-report') {
    return {
      kind,
      freeBytes: readNumber(r),
      storedBytes: readNumber(r),
      rates: readList(r, KEY_BYTES_MIN + 1, readRate),
    }
  }
  if (kind === 'troubles') return { kind, troubles: readList(r, KEY_BYTES_MIN + 3, readAlert) }
  return readOfSegment(r, kind)
}

function readOfSegment(r: ByteReader, kind: OfSegment['kind']): OfSegment {
  const key = readKey(r)
  switch (kind) {
    case 'move-range':
      return { kind, key, replicas: readNodeIds(r) }
    case 'ask-end':
      return { kind, key, attempt: readNumber(r), why: readChoice(r, END_REASONS) }
    case 'give-end':
      return { kind, key, boot: readNumber(r), given: readGiven(r) }
    case 'end-refused':
      return { kind, key, code: readCode(r), text: r.text() }
    case 'fence-answer':
      return { kind, key, answer: readAnswer(r) }
    case 'stage-order':
      return {
        kind,
        key,
        token: readToken(r),
        end: readNumber(r),
        tailFrom: readNumber(r),
        replicas: readNodeIds(r),
        ...readOptional(r, () => ({ child: readChild(r) })),
      }
    case 'partition-load':
      return { kind, key, written: readList(r, 2, readPartitionBytes) }
    case 'stage-report':
      return { kind, key, token: readToken(r), report: readReport(r) }
    case 'inspect-answer':
      return { kind, key, boot: readNumber(r), answer: readInspected(r) }
    case 'fence':
    case 'inspect':
      return { kind, key }
  }
}

// Field codecs.

function writeKey(w: ByteWriter, { topicId, range, segment }: SegmentKey): void {
  writeId(w, topicId)
  writeNumber(w, range)
  writeNumber(w, segment)
}
function readKey(r: ByteReader): SegmentKey {
  return { topicId: readTopicId(r), range: readNumber(r), segment: readNumber(r) }
}

function readToken(r: ByteReader): string {
  const token = r.text()
  if (!isToken(token)) throw new Truncated('invalid staging token')
  return token
}

function writeChild(w: ByteWriter, child: ChildTarget): void {
  for (const n of [child.range, child.segment, child.firstPartition, child.endPartition])
    writeNumber(w, n)
  w.text(child.joinToken)
}
function readChild(r: ByteReader): ChildTarget {
  return {
    range: readNumber(r),
    segment: readNumber(r),
    firstPartition: readNumber(r),
    endPartition: readNumber(r),
    joinToken: readToken(r),
  }
}

function writePartitionBytes(w: ByteWriter, { partition, bytes }: PartitionBytes): void {
  writeNumber(w, partition)
  writeNumber(w, bytes)
}
function readPartitionBytes(r: ByteReader): PartitionBytes {
  return { partition: readNumber(r), bytes: readNumber(r) }
}

function writeShard(w: ByteWriter, { shard, index }: ShardAt): void {
  w.u32(shard)
  writeNumber(w, index)
}
function readShard(r: ByteReader): ShardAt {
  return { shard: r.u32(), index: readNumber(r) }
}

function writeRate(w: ByteWriter, { key, rate }: RangeRate): void {
  writeKey(w, key)
  writeNumber(w, rate)
}
function readRate(r: ByteReader): RangeRate {
  return { key: readKey(r), rate: readNumber(r) }
}

function writeUnfit(w: ByteWriter, { key, why, waited }: UnfitSegment): void {
  writeKey(w, key)
  writeChoice(w, END_REASONS, why)
  w.bool(waited)
}
function readUnfit(r: ByteReader): UnfitSegment {
  return { key: readKey(r), why: readChoice(r, END_REASONS), waited: r.bool() }
}

function writeFailed(w: ByteWriter, failed: readonly FailedReplica[]): void {
  assert(failed.length <= FAILED_MAX, 'the failed replica count fits in a byte')
  w.u8(failed.length)
  for (const { node, why } of failed) {
    writeId(w, node)
    w.text(why)
  }
}
function readFailed(r: ByteReader): readonly FailedReplica[] {
  return readItems(r, r.u8(), () => ({ node: readNodeId(r), why: r.text() }))
}

function writeGiven(w: ByteWriter, given: LeadersEnd): void {
  writeNumber(w, given.attempt)
  writeNumber(w, given.end)
  writeNumber(w, given.highWatermark)
  writeFailed(w, given.failed)
  writeChoice(w, END_REASONS, given.why)
}
function readGiven(r: ByteReader): LeadersEnd {
  return {
    attempt: readNumber(r),
    end: readNumber(r),
    highWatermark: readNumber(r),
    failed: readFailed(r),
    why: readChoice(r, END_REASONS),
  }
}

function readCode(r: ByteReader): ErrorCode {
  const number = r.u16()
  const code = errorCodeOf(number)
  if (ERRORS[code].number !== number) throw new Truncated(`unknown error number ${number}`)
  return code
}

function writeAnswer(w: ByteWriter, answer: FenceAnswer): void {
  writeNumber(w, answer.boot)
  writeNumber(w, answer.end)
  writeNumber(w, answer.highWatermark)
  writeOptional(w, answer.unsure, (_, why) => w.text(why))
}
function readAnswer(r: ByteReader): FenceAnswer {
  return {
    boot: readNumber(r),
    end: readNumber(r),
    highWatermark: readNumber(r),
    unsure: readOptional(r, () => r.text()),
  }
}

function writeReport(w: ByteWriter, report: StageReport): void {
  if ('moved' in report) {
    w.u8(MOVED)
    writeNumber(w, report.moved)
  } else if ('failed' in report) {
    w.u8(FAILED)
    writeFailed(w, report.failed)
  } else {
    w.u8(STORED)
    writeList(w, report.nextOffsets, writeNumber)
    w.text(report.stateDigest)
  }
}
function readReport(r: ByteReader): StageReport {
  const kind = r.u8()
  switch (kind) {
    case FAILED:
      return { failed: readFailed(r) }
    case STORED:
      return { nextOffsets: readList(r, 1, readNumber), stateDigest: r.text() }
    case MOVED:
      return { moved: readNumber(r) }
    default:
      throw new Truncated(`unknown stage report kind ${kind}`)
  }
}

function writeAlert(w: ByteWriter, { key, text, stuck = false }: RangeAlert): void {
  writeKey(w, key)
  w.text(text).bool(stuck)
}
function readAlert(r: ByteReader): RangeAlert {
  return { key: readKey(r), text: r.text(), stuck: r.bool() }
}

function writeInspected(w: ByteWriter, answer: InspectAnswer): void {
  switch (answer.kind) {
    case 'whole':
      w.u8(answer.bytes === undefined ? WHOLE : WHOLE_SIZED).text(answer.digest)
      if (answer.bytes !== undefined) writeNumber(w, answer.bytes)
      return
    case 'part':
      w.u8(answer.ahead === undefined ? PART : QUEUED)
      writeNumber(w, answer.end)
      if (answer.ahead !== undefined) writeNumber(w, answer.ahead)
      return
    case 'reading':
      w.u8(READING)
      writeNumber(w, answer.digested)
      return
    case 'damaged':
      w.u8(DAMAGED).text(answer.why)
  }
}
function readInspected(r: ByteReader): InspectAnswer {
  const kind = r.u8()
  switch (kind) {
    case WHOLE:
      return { kind: 'whole', digest: r.text() }
    case WHOLE_SIZED:
      return { kind: 'whole', digest: r.text(), bytes: readNumber(r) }
    case PART:
      return { kind: 'part', end: readNumber(r) }
    case QUEUED:
      return { kind: 'part', end: readNumber(r), ahead: readNumber(r) }
    case READING:
      return { kind: 'reading', digested: readNumber(r) }
    case DAMAGED:
      return { kind: 'damaged', why: r.text() }
    default:
      throw new Truncated(`unknown inspect result ${kind}`)
  }
}
