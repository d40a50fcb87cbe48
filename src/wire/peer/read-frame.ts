// Decodes the handshake and keep-alive frames common to both broker ports.

import { Truncated } from '../../base/cursor.ts'
import type { NodeId } from '../../model/ids.ts'
import { FRAME, openFrame, type Ping, readMessages, readPing, readPong } from './frame.ts'
import {
  type Hello,
  type HelloRefusal,
  readHello,
  readRefusal,
  readWelcome,
  type Welcome,
} from './hello.ts'
import type { PeerMessage } from './shards.ts'

export type LinkFrame =
  | { readonly kind: 'hello'; readonly hello: Hello }
  | { readonly kind: 'welcome'; readonly welcome: Welcome }
  | { readonly kind: 'refusal'; readonly refusal: HelloRefusal }
  | { readonly kind: 'ping'; readonly ping: Ping }
  | { readonly kind: 'pong'; readonly number: number }

/** Offset of the kind byte, not counting the length field. */
const KIND_AT = 4

/** Returns undefined for other frame kinds. `magic` identifies the port. Throws Truncated. */
export function readLinkFrame(frame: Uint8Array, magic: number): LinkFrame | undefined {
  const kind = frame[KIND_AT]
  if (kind === undefined) throw new Truncated('frame too short to have a kind')
  switch (kind) {
    case FRAME.HELLO:
      return { kind: 'hello', hello: readHello(openFrame(frame).body, magic) }
    case FRAME.WELCOME:
      return { kind: 'welcome', welcome: readWelcome(openFrame(frame).body, magic) }
    case FRAME.REFUSAL:
      return { kind: 'refusal', refusal: readRefusal(openFrame(frame).body) }
    case FRAME.PING:
      return { kind: 'ping', ping: readPing(openFrame(frame).body) }
    case FRAME.PONG:
      return { kind: 'pong', number: readPong(openFrame(frame).body) }
    default:
      return undefined
  }
}

/** Decodes a MESSAGES frame. Throws Truncated for any other kind. */
export function readMessagesFrame(
  frame: Uint8Array,
  from: NodeId,
  to: NodeId,
): readonly PeerMessage[] {
  const { kind, body } = openFrame(frame)
  if (kind !== FRAME.MESSAGES) throw new Truncated(`unknown frame kind ${kind}`)
  return readMessages(body, from, to)
}
