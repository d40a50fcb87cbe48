import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toHex } from '../../../../../src/base/bytes.ts'
import { prng } from '../../../../../src/base/prng.ts'
import { packetCipher } from '../../../../../src/broker/transport/encryption/packets.ts'
import { nodeSecrets } from '../../../../../src/io/secrets/node-secrets.ts'
import { PACKET_BYTES_MAX, PACKET_ENCRYPTION_BYTES } from '../../../../../src/model/cluster/swim.ts'
import { simRandom } from '../../../../../src/sim/ports/random.ts'
import { simSecrets } from '../../../../../src/sim/ports/secrets.ts'
import { keysOf } from '../../membership/support.ts'

const OLD = 'the key of the cluster'
const NEW = 'the key that follows it'

for (const [name, secrets] of [
  ['real', nodeSecrets],
  ['simulated', simSecrets],
] as const) {
  const random = simRandom(prng(1))
  const sealOf = (...keys: [string, ...string[]]) => packetCipher(keysOf({ secrets, random }, keys))
  const seal = sealOf(OLD)

  test(`${name} cipher: packets up to the maximum size decrypt to their plaintext`, () => {
    for (let length = 0; length <= PACKET_BYTES_MAX - PACKET_ENCRYPTION_BYTES; length += 17) {
      const packet = prng(length).bytes(length)
      const sealed = seal.encrypt(packet)
      assert.equal(sealed.length, length + PACKET_ENCRYPTION_BYTES)
      assert.ok(Buffer.from(seal.decrypt(sealed) ?? []).equals(packet))
    }
    assert.equal(seal.decrypt(new Uint8Array(PACKET_BYTES_MAX + 1)), undefined)
  })

  test(`${name} cipher: no two packets are encrypted with the same key`, (t) => {
    const { mock } = t.mock.method(secrets, 'encrypt')
    for (let i = 0; i < 1000; i++) seal.encrypt(new Uint8Array(50))
    assert.equal(new Set(mock.calls.map((call) => toHex(call.arguments[0]))).size, 1000)
  })

  test(`${name} cipher: a modified or truncated packet fails to decrypt`, () => {
    const sealed = seal.encrypt(prng(2).bytes(100))
    for (let at = 0; at < sealed.length; at++) {
      const changed = sealed.map((byte, i) => (i === at ? byte ^ 1 : byte))
      assert.equal(seal.decrypt(changed), undefined, `byte ${at}`)
      assert.equal(seal.decrypt(sealed.subarray(0, at)), undefined, `${at} bytes`)
    }
  })

  test(`${name} cipher: a plaintext packet or a packet under another key fails to decrypt`, () => {
    const packet = prng(3).bytes(100)
    assert.equal(seal.decrypt(packet), undefined)
    assert.equal(seal.decrypt(sealOf(NEW).encrypt(packet)), undefined)
  })

  test(`${name} cipher: the first cluster key encrypts, and every listed key can decrypt`, () => {
    const packet = prng(4).bytes(100)
    const sealed = sealOf(OLD, NEW).encrypt(packet)
    assert.ok(sealOf(NEW, OLD).decrypt(sealed) !== undefined)
    assert.ok(sealOf(OLD).decrypt(sealed) !== undefined)
    assert.equal(sealOf(NEW).decrypt(sealed), undefined)
  })
}
