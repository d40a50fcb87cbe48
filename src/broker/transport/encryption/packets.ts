// Authenticated encryption of UDP packets with the cluster key.
//
//   24B random nonce │ ciphertext │ 16B tag        40 bytes of overhead
//
// Each packet's key is derived from the cluster key and the nonce, so there is no per-peer state.
//
// There is no replay window, since that would depend on synchronised clocks. A replay is equivalent
// to a delayed packet: updates are ordered by boot and incarnation, suspicions are refuted, an ack
// matches one outstanding probe, replies are encrypted, and a refusal names one boot. At worst a
// forgotten broker is probed again and declared dead. Safety never depends on failure detection.

import { concatBytes } from '../../../base/bytes.ts'
import { PACKET_BYTES_MAX, PACKET_ENCRYPTION_BYTES } from '../../../model/cluster/swim.ts'
import type { ClusterKey, ClusterKeys } from './cluster-keys.ts'

const LABEL = 'eastguard packet 1'
const TAG_BYTES = 16
const NONCE_BYTES = PACKET_ENCRYPTION_BYTES - TAG_BYTES

export interface PacketCipher {
  encrypt(packet: Uint8Array): Uint8Array
  /** Returns the plaintext, or undefined if authentication fails. */
  decrypt(encrypted: Uint8Array): Uint8Array | undefined
}

/** Without `keys`, packets pass through as plaintext. */
export function packetCipher(keys: ClusterKeys | undefined): PacketCipher {
  if (keys === undefined) return { encrypt: (packet) => packet, decrypt: (packet) => packet }
  const { secrets, random } = keys
  const keyOf = ({ secret }: ClusterKey, nonce: Uint8Array): Uint8Array =>
    secrets.derive(secret, nonce, LABEL)
  return {
    encrypt: (packet) => {
      const nonce = random.bytes(NONCE_BYTES)
      return concatBytes([nonce, ...secrets.encrypt(keyOf(keys.first, nonce), 0, [packet])])
    },
    decrypt: (encrypted) => {
      if (encrypted.length < PACKET_ENCRYPTION_BYTES || encrypted.length > PACKET_BYTES_MAX)
        return undefined
      const nonce = encrypted.subarray(0, NONCE_BYTES)
      const rest = encrypted.subarray(NONCE_BYTES)
      for (const key of keys.all) {
        const packet = secrets.decrypt(keyOf(key, nonce), 0, rest)
        if (packet !== undefined) return packet
      }
      return undefined
    },
  }
}
