// Encryption handshake: plaintext frames that carry the public inputs to key derivation.
//
//   key hello     u8 version │ 16B key id │ 32B nonce      dialer -> acceptor, first
//   key welcome   32B nonce                                acceptor -> dialer, first
//
// The key id is a one-way function of the key. See broker/transport/encryption.

import { type ByteReader, type ByteWriter, Truncated } from '../../base/cursor.ts'
import { FRAME, frameOf } from './frame.ts'

const KEY_VERSION = 1
export const KEY_NAME_BYTES = 16
export const KEY_NONCE_BYTES = 32

export interface KeyHello {
  /** The key id. */
  readonly name: Uint8Array
  readonly nonce: Uint8Array
}

export function keyHelloFrame({ name, nonce }: KeyHello): Uint8Array {
  return frameOf(FRAME.KEY_HELLO, (w: ByteWriter) => w.u8(KEY_VERSION).raw(name).raw(nonce))
}
export function readKeyHello(r: ByteReader): KeyHello {
  const version = r.u8()
  if (version !== KEY_VERSION) throw new Truncated(`unsupported key hello version ${version}`)
  const hello = { name: r.raw(KEY_NAME_BYTES), nonce: r.raw(KEY_NONCE_BYTES) }
  r.done()
  return hello
}

export function keyWelcomeFrame(nonce: Uint8Array): Uint8Array {
  return frameOf(FRAME.KEY_WELCOME, (w: ByteWriter) => w.raw(nonce))
}
export function readKeyWelcome(r: ByteReader): Uint8Array {
  const nonce = r.raw(KEY_NONCE_BYTES)
  r.done()
  return nonce
}
