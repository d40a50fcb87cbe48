// The ping that a broker's UDP socket answers by itself, and its answer:
//
//   8 bytes magic │ 8 bytes nonce
//
// The two magics differ, so an answer is never answered, and the sizes are equal, so a forged sender
// address amplifies nothing. Every SWIM packet is longer, whether it is encrypted or not.

import { concatBytes, utf8 } from './bytes.ts'

export const PING_MAGIC: Uint8Array = utf8('EGecho1?')
export const ANSWER_MAGIC: Uint8Array = utf8('EGecho1!')
export const ECHO_NONCE_BYTES = 8
export const ECHO_BYTES: number = PING_MAGIC.length + ECHO_NONCE_BYTES

export function writeEcho(magic: Uint8Array, nonce: Uint8Array): Uint8Array {
  return concatBytes([magic, nonce])
}

/** The nonce, or undefined for any other kind of packet. */
export function readEcho(magic: Uint8Array, packet: Uint8Array): Uint8Array | undefined {
  const matches = packet.length === ECHO_BYTES && magic.every((byte, i) => packet[i] === byte)
  return matches ? packet.subarray(magic.length) : undefined
}
