import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ANSWER_MAGIC, ECHO_BYTES, PING_MAGIC, writeEcho } from '../../../../src/base/echo.ts'
import { prng } from '../../../../src/base/prng.ts'
import { Pings } from '../../../../src/broker/membership/pings.ts'
import { PACKET_ENCRYPTION_BYTES } from '../../../../src/model/cluster/swim.ts'
import { type NodeId, nodeId } from '../../../../src/model/ids.ts'
import { simRandom } from '../../../../src/sim/ports/random.ts'
import { PLAIN_BYTES_MAX, packetCapacity } from '../../../../src/wire/swim/packet.ts'

const [A, B] = [nodeId('a'.repeat(32)), nodeId('b'.repeat(32))]

test('an answer counts once, for the node that was pinged, and only while the ping is recent', () => {
  let nowMs = 0
  const pings = new Pings({ clock: { monotonic: () => nowMs }, random: simRandom(prng(1)) })
  const answered: NodeId[] = []
  pings.onAnswer((node) => answered.push(node))
  const answerOf = (node: NodeId): Uint8Array =>
    writeEcho(ANSWER_MAGIC, pings.next(node).subarray(PING_MAGIC.length))
  const [ofA, ofB] = [answerOf(A), answerOf(B)]
  const forged = writeEcho(ANSWER_MAGIC, new Uint8Array(8))
  for (const packet of [forged, ofB, ofB]) assert.equal(pings.receive(packet), true)
  nowMs = 2001
  assert.equal(pings.receive(ofA), true)
  assert.equal(pings.receive(Uint8Array.of(...answerOf(A), 0)), false)
  assert.deepEqual(answered, [B])
})

test('a ping is shorter than any SWIM packet, encrypted or not', () => {
  assert.ok(ECHO_BYTES < PLAIN_BYTES_MAX - packetCapacity({ kind: 'gossip' }))
  assert.ok(ECHO_BYTES < PACKET_ENCRYPTION_BYTES)
})
