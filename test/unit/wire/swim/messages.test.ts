import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Address } from '../../../../src/base/address.ts'
import { toHex } from '../../../../src/base/bytes.ts'
import { crc32c } from '../../../../src/base/checksum.ts'
import { Truncated } from '../../../../src/base/cursor.ts'
import {
  type BootIdentity,
  HOST_BYTES_MAX,
  INCARNATION_MAX,
  NAME_BYTES_MAX,
  type NamedCluster,
  PACKET_BYTES_MAX,
  PACKET_ENCRYPTION_BYTES,
  type Packet,
  type PacketBody,
  SHARDS_MAX,
  type ShardHint,
  type SyncAnswer,
  type SyncRequest,
  type SyncState,
  type Update,
} from '../../../../src/model/cluster/swim.ts'
import { clusterId, type NodeId, nodeId } from '../../../../src/model/ids.ts'
import { HINT_BYTES, updateBytes } from '../../../../src/wire/swim/fields.ts'
import {
  PLAIN_BYTES_MAX,
  packetCapacity,
  readPacket,
  writePacket,
} from '../../../../src/wire/swim/packet.ts'
import {
  readSyncAnswer,
  readSyncRequest,
  writeSyncAnswer,
  writeSyncRequest,
} from '../../../../src/wire/swim/sync.ts'
import { bytesAllocatedBy } from '../../../support/allocation.ts'
import { unlessTruncated } from '../../../support/damage.ts'
import { fc } from '../../../support/fast-check.ts'

const id = fc.uint8Array({ minLength: 16, maxLength: 16 }).map(toHex)
const node: fc.Arbitrary<NodeId> = id.map(nodeId)
const u32 = fc.nat(0xffff_ffff)

function text(most: number): fc.Arbitrary<string> {
  const plain = fc.string({ maxLength: most })
  const wide = fc.string({ maxLength: Math.floor(most / 4), unit: 'grapheme' })
  return fc.oneof(plain, wide).filter((value) => Buffer.byteLength(value) <= most)
}

const address: fc.Arbitrary<Address> = fc.record({
  host: text(HOST_BYTES_MAX),
  port: fc.nat(0xffff),
})
const life: fc.Arbitrary<BootIdentity> = fc.record({ boot: u32, nonce: u32 })
const cluster: fc.Arbitrary<NamedCluster> = fc.record({
  id: id.map(clusterId),
  foundedMs: fc.maxSafeNat(),
  shards: fc.nat(Math.log2(SHARDS_MAX)).map((power) => 2 ** power),
  lone: fc.boolean(),
})

const profile = fc
  .record({
    name: text(NAME_BYTES_MAX),
    cluster: address,
    client: address,
    data: address,
    hostLabel: text(NAME_BYTES_MAX),
    rackLabel: text(NAME_BYTES_MAX),
    capacityBytes: fc.maxSafeNat(),
    loadBytes: fc.maxSafeNat(),
    oneHost: fc.boolean(),
    server: fc.option(node, { nil: undefined, freq: 2 }),
  })
  .map(({ oneHost, server, ...fields }) => {
    const one = { ...fields, ...(server && { server }) }
    const { host } = one.cluster
    return oneHost ? { ...one, client: { ...one.client, host }, data: { ...one.data, host } } : one
  })

const member = fc.record({
  node,
  boot: u32,
  nonce: u32,
  incarnation: fc.maxSafeNat().map((n) => n % (INCARNATION_MAX + 1)),
  state: fc.constantFrom('alive', 'suspect', 'dead', 'left'),
  profile,
})

const update: fc.Arbitrary<Update> = fc
  .record({ member, by: fc.array(node, { maxLength: 3 }) })
  .map(({ member: about, by }) => ({
    member: about,
    suspectedBy: about.state === 'suspect' ? by : [],
  }))

const hint: fc.Arbitrary<ShardHint> = fc.record({
  shard: fc.nat(SHARDS_MAX - 1),
  term: fc.maxSafeNat(),
  leader: node,
})

const state: fc.Arbitrary<SyncState> = fc
  .record({
    from: node,
    life,
    updates: fc.array(update, { maxLength: 20 }),
    hints: fc.array(hint, { maxLength: 20 }),
  })
  .map(({ life: one, ...rest }) => ({ ...rest, ...one }))

const sequence = fc.nat(0xffff_ffff)
const body: fc.Arbitrary<PacketBody> = fc.oneof(
  fc.record({ kind: fc.constant('ping' as const), sequence, to: node }),
  fc.record({
    kind: fc.constant('ping-request' as const),
    sequence,
    target: node,
    address: address,
  }),
  fc.record({ kind: fc.constantFrom('ack' as const, 'nack' as const), sequence }),
  fc.record({ kind: fc.constant('gossip' as const) }),
  fc.record({ kind: fc.constant('refused' as const), refused: life, boot: sequence }),
)

/** As full as the sizes allow: no byte more would fit. */
const packet: fc.Arbitrary<Packet> = fc
  .record({
    cluster,
    from: node,
    life,
    body,
    updates: fc.array(update, { maxLength: 20 }),
    hints: fc.array(hint, { maxLength: 60 }),
  })
  .map(({ life: one, updates, hints, ...rest }) => {
    let room = packetCapacity(rest.body)
    const fit: Update[] = []
    for (const news of updates) {
      if (updateBytes(news) > room) continue
      room -= updateBytes(news)
      fit.push(news)
    }
    return {
      ...rest,
      ...one,
      updates: fit,
      hints: hints.slice(0, Math.floor(room / HINT_BYTES)),
    }
  })

it('a SWIM packet round-trips and fits in a datagram', () => {
  fc.assert(
    fc.property(packet, (p) => {
      const bytes = writePacket(p)
      assert.ok(bytes.length + PACKET_ENCRYPTION_BYTES <= PACKET_BYTES_MAX)
      assert.deepEqual(readPacket(bytes), structuredClone(p))
    }),
  )
})

it('the size estimates used to fill a SWIM packet match the encoded sizes', () => {
  fc.assert(
    fc.property(packet, (p) => {
      const counted = p.updates.reduce((sum, one) => sum + updateBytes(one), 0)
      // Each server is counted with the three bytes that begin their list.
      const servers = p.updates.filter(({ member: { profile } }) => profile.server !== undefined)
      const slack = 3 * Math.max(0, servers.length - 1)
      const free = packetCapacity(p.body) + slack - counted - p.hints.length * HINT_BYTES
      assert.equal(writePacket(p).length, PLAIN_BYTES_MAX - free)
    }),
  )
})

it('encoding an oversized SWIM packet throws', () => {
  fc.assert(
    fc.property(packet, hint, (p, one) => {
      const hints = Array.from({ length: 60 }, () => one)
      assert.throws(() => writePacket({ ...p, hints }), RangeError)
    }),
    { numRuns: 20 },
  )
})

it('a SWIM packet that has a flipped bit, is truncated or is random bytes is refused', () => {
  fc.assert(
    fc.property(packet, fc.nat(), fc.nat(7), (p, at, bit) => {
      const bytes = writePacket(p)
      const flipped = bytes.slice()
      flipped[at % bytes.length] = (flipped[at % bytes.length] ?? 0) ^ (1 << bit)
      assert.throws(() => readPacket(flipped), Truncated)
      assert.throws(() => readPacket(bytes.subarray(0, at % bytes.length)), Truncated)
    }),
  )
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 1500 }), (bytes) => {
      assert.throws(() => readPacket(bytes), Truncated)
    }),
  )
})

function sealed(bytes: Uint8Array): Uint8Array {
  new DataView(bytes.buffer, bytes.byteOffset).setUint32(0, crc32c(bytes.subarray(4)))
  return bytes
}

it('a corrupt SWIM packet with a valid checksum is decoded or refused as malformed', () => {
  fc.assert(
    fc.property(packet, fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 4 }), (p, spots) => {
      const bytes = writePacket(p).slice()
      for (const [at, value] of spots) bytes[4 + (at % (bytes.length - 4))] = value
      unlessTruncated(() => readPacket(sealed(bytes)))
    }),
    { numRuns: 500 },
  )
})

it('a SWIM packet of an unknown version is refused, naming the version', () => {
  fc.assert(
    fc.property(packet, (p) => {
      const bytes = writePacket(p).slice()
      bytes[4] = 4
      assert.throws(() => readPacket(sealed(bytes)), /version 4/)
    }),
    { numRuns: 10 },
  )
})

it('a SWIM update with an incarnation too high to refute is refused', () => {
  fc.assert(
    fc.property(packet, update, (p, one) => {
      const member = { ...one.member, incarnation: INCARNATION_MAX + 1 }
      const bytes = writePacket({ ...p, updates: [{ ...one, member }], hints: [] })
      assert.throws(() => readPacket(bytes), /incarnation/)
    }),
    { numRuns: 20 },
  )
})

const request: fc.Arbitrary<SyncRequest> = fc
  .tuple(fc.option(cluster, { nil: undefined }), state)
  .map(([own, rest]) => ({ kind: 'sync', cluster: own, ...rest }))

const refused = fc.constant('sync-refused' as const)
const answer: fc.Arbitrary<SyncAnswer> = fc.oneof(
  fc
    .tuple(cluster, state)
    .map(([own, rest]): SyncAnswer => ({ kind: 'sync-answer', cluster: own, ...rest })),
  fc.record({ kind: refused, reason: fc.constant('other-cluster' as const), cluster }),
  fc.record({
    kind: refused,
    reason: fc.constant('old-life' as const),
    boot: fc.nat(0xffff_ffff),
  }),
  fc.record({
    kind: refused,
    reason: fc.constantFrom('itself' as const, 'no-member' as const),
  }),
  fc.record({
    kind: refused,
    reason: fc.constant('empty' as const),
    node: state.map(({ from }) => from),
    seeds: fc.array(fc.string()),
    vote: fc.option(
      state.map(({ from }) => from),
      { nil: undefined },
    ),
  }),
)

it('SWIM state sync requests and responses round-trip', () => {
  fc.assert(
    fc.property(request, (one) => {
      assert.deepEqual(readSyncRequest(writeSyncRequest(one)), structuredClone(one))
    }),
  )
  fc.assert(
    fc.property(answer, (one) => {
      assert.deepEqual(readSyncAnswer(writeSyncAnswer(one)), structuredClone(one))
    }),
  )
})

it('decoding a corrupt or truncated SWIM state sync throws no error but Truncated', () => {
  const spots = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 4 })
  fc.assert(
    fc.property(request, answer, spots, fc.nat(), (one, other, changes, cut) => {
      for (const [bytes, read] of [
        [writeSyncRequest(one).slice(), readSyncRequest],
        [writeSyncAnswer(other).slice(), readSyncAnswer],
      ] as const) {
        for (const [at, value] of changes) bytes[at % bytes.length] = value
        for (const some of [bytes, bytes.subarray(0, cut % bytes.length)]) {
          unlessTruncated(() => read(some))
        }
      }
    }),
    { numRuns: 300 },
  )
})

it('a SWIM state sync that declares more elements than it holds is refused without allocating them', () => {
  const bytes = new Uint8Array(1 + 1 + 16 + 8 + 4)
  bytes[0] = 3
  bytes.fill(0xff, bytes.length - 4)
  for (const highByte of [0x00, 0xff]) {
    bytes[bytes.length - 4] = highByte
    const read = () => assert.throws(() => readSyncRequest(bytes), /elements declared/)
    assert.ok(bytesAllocatedBy(read) < 2 ** 22)
  }
})
