// Framing between brokers. One frame batches the messages of all shards for a peer.
//
//   u32 length │ u32 CRC32C of what follows │ u8 kind │ body
//
//   1 hello      hello.ts            dialer -> acceptor, first
//   2 welcome    hello.ts            acceptor -> dialer, first
//   3 refusal    hello.ts            acceptor -> dialer, instead; then it closes
//   4 ping       u32 number │ u64 wall clock in ms      dialer -> acceptor
//   5 pong       u32 number          acceptor -> dialer; echoes the latest ping
//   6 messages   codec.ts, one after another to the end of the frame
//   7 sync       wire/swim/sync.ts   dialer -> acceptor, the only frame; needs no hello
//   8 answer     wire/swim/sync.ts   acceptor -> dialer, then it closes
//
// `length` counts the bytes after it. The CRC is needed because TCP's checksum has only 16 bits and
// is recomputed by middleboxes; nothing else would detect a flipped bit in a term or vote. A
// corrupt length also shows up as a CRC mismatch.

import { crc32cOf } from '../../base/checksum.ts'
import { ByteReader, ByteWriter, Truncated } from '../../base/cursor.ts'
import type { NodeId } from '../../model/ids.ts'
import { MIB } from '../../model/topic/policy.ts'
import { readMessage, writeMessage } from './codec.ts'
import type { PeerMessage } from './shards.ts'

export const FRAME = {
  HELLO: 1,
  WELCOME: 2,
  REFUSAL: 3,
  PING: 4,
  PONG: 5,
  MESSAGES: 6,
  SYNC: 7,
  SYNC_ANSWER: 8,
} as const

/** Largest accepted frame, excluding the length field. */
export const PEER_FRAME_BYTES_MAX: number = 16 * MIB
/** A new frame is started at this size, to bound delivery latency. */
const FRAME_BYTES_TARGET: number = MIB
/** Largest message that is sure to fit into a partly filled frame. */
export const PEER_MESSAGE_BYTES_MAX: number = PEER_FRAME_BYTES_MAX - 2 * MIB

const LENGTH_BYTES = 4
const CRC_AT = 4
const KIND_AT = 8
const BODY_AT = 9
/** Frame overhead (checksum and kind), excluding the length field. */
export const PEER_FRAME_OVERHEAD_BYTES: number = BODY_AT - LENGTH_BYTES

/** Peeks at a frame's kind; undefined if too few bytes have arrived. */
export function peekKind(begin: Uint8Array): number | undefined {
  return begin[KIND_AT]
}

function open(kind: number, capacity?: number): ByteWriter {
  return new ByteWriter(capacity).u32(0).u32(0).u8(kind)
}

function finishFrame(w: ByteWriter): Uint8Array {
  const { size } = w
  w.setU32(0, size - LENGTH_BYTES)
  w.setU32(CRC_AT, crc32cOf(w.finish(), KIND_AT, size))
  return w.finish()
}

/** Encodes a frame of any kind except MESSAGES. */
export function frameOf(kind: number, write: (w: ByteWriter) => void): Uint8Array {
  const w = open(kind)
  write(w)
  return finishFrame(w)
}

/** Parses a frame without its length field. Throws Truncated on a checksum mismatch. */
export function openFrame(frame: Uint8Array): { readonly kind: number; readonly body: ByteReader } {
  const r = new ByteReader(frame)
  const crc = r.u32()
  if (crc32cOf(frame, r.at, frame.length) !== crc)
    throw new Truncated('frame checksum does not match')
  return { kind: r.u8(), body: r }
}

export interface MessageFrames {
  readonly frames: readonly Uint8Array[]
  /** Messages that were left out because they are larger than PEER_MESSAGE_BYTES_MAX. */
  readonly tooLarge: number
}

/** Encodes messages into one frame, or several if they are large. */
export function messageFrames(messages: readonly PeerMessage[]): MessageFrames {
  const frames: Uint8Array[] = []
  let tooLarge = 0
  let w = open(FRAME.MESSAGES)
  for (const message of messages) {
    const before = w.size
    writeMessage(w, message)
    if (w.size - before > PEER_MESSAGE_BYTES_MAX) {
      w.truncate(before)
      tooLarge++
    }
    if (w.size < FRAME_BYTES_TARGET) continue
    frames.push(finishFrame(w))
    w = open(FRAME.MESSAGES)
  }
  if (w.size > BODY_AT) frames.push(finishFrame(w))
  return { frames, tooLarge }
}

/** The body of a frame of messages. Throws Truncated. */
export function readMessages(r: ByteReader, from: NodeId, to: NodeId): readonly PeerMessage[] {
  const messages: PeerMessage[] = []
  do messages.push(readMessage(r, from, to))
  while (r.left > 0)
  return messages
}

export interface Ping {
  readonly number: number
  /** The dialer's wall clock time. */
  readonly wallMs: number
}

export function pingFrame({ number, wallMs }: Ping): Uint8Array {
  return frameOf(FRAME.PING, (w) => w.u32(number).i64(wallMs))
}
/** The body of a ping. Throws Truncated. */
export function readPing(r: ByteReader): Ping {
  const ping = { number: r.u32(), wallMs: r.u53() }
  r.done()
  return ping
}
export function pongFrame(number: number): Uint8Array {
  return frameOf(FRAME.PONG, (w) => w.u32(number))
}
/** The body of a pong. Throws Truncated. */
export function readPong(r: ByteReader): number {
  const number = r.u32()
  r.done()
  return number
}
