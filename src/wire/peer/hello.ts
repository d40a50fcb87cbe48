// Link handshake. The dialer sends its identity and the node it expects; the acceptor responds with
// its own identity or a refusal.
//
//   hello     u32 magic │ u16 version │ 16B cluster id │ 16B node id │ starts │ 16B target node id
//             │ u8 newer versions
//             on the data port also: u8 1 for the bulk lane, else 0
//   welcome   u32 magic │ u16 version │ 16B cluster id │ 16B node id │ starts
//             on the data port also: u16 the acceptor's newest peer version, which only 0.5.0 reads
//   refusal   u8 reason │ text message
//
//   starts    u8 count (1 to 32) │ { u64 boot count │ 8B boot id }      recent boots, newest last
//
// A hello offers `version` to `version + newer versions`, and the welcome has the chosen one.
// Magic and version have fixed offsets. Later versions may append fields, which readers ignore.

import { assert } from '../../base/assert.ts'
import { toHex } from '../../base/bytes.ts'
import { type ByteReader, type ByteWriter, Truncated } from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'
import {
  START_ID_BYTES,
  STARTS_MAX,
  type Start,
  type Starts,
} from '../../model/cluster/boot-history.ts'
import type { VersionRange } from '../../model/cluster/versions.ts'
import { CLUSTER_ID, NODE_ID } from '../../model/id-bytes.ts'
import type { ClusterId, NodeId } from '../../model/ids.ts'
import { FRAME, frameOf } from './frame.ts'

/** 'EGPL', the cluster port's magic number. Detects connections to the wrong port. */
export const PEER_MAGIC = 0x4547504c
/** Raise for a new or changed message. See Compatibility in CONTRIBUTING.md. */
export const PEER_VERSION = 8
/** Release 0.5.0 has version 7. */
export const PEER_VERSIONS: VersionRange = { min: 7, max: PEER_VERSION }
/** Ends the refusal of a peer whose versions are all too old. Both brokers log it. */
export const UPGRADE_ADVICE =
  'a release before 0.5.0 cannot run beside this one. Either stop all brokers and start them with the new release, or first finish a rolling upgrade to 0.5.0; see docs/operate/upgrade.md'
/** Frame size limit during the handshake. */
export const PEER_HELLO_BYTES_MAX = 1024

export interface Identity {
  readonly clusterId: ClusterId
  readonly nodeId: NodeId
  /** The node's recent boots, ending with the current one. */
  readonly starts: Starts
}

export interface Hello extends Identity {
  /** The oldest version that the dialer supports. */
  readonly version: number
  /** The newest, if it supports several. */
  readonly versionMax?: number
  /** The node the dialer expects; the address may have been reassigned. */
  readonly to: NodeId
  /** The connection belongs to the data port's bulk lane. */
  readonly bulk?: boolean
}

export interface Welcome extends Identity {
  readonly version: number
}

/** Encoded by index, so only append to this list. */
export const REFUSAL_REASONS = [
  'version',
  'cluster',
  /** The dialer expected another node. */
  'wrong-node',
  /** The dialer has the acceptor's own node id. */
  'own-node',
  /** The acceptor has seen a boot of this node that is missing from the dialer's history. */
  'old-boot',
  /** In order: only the acceptor has a cluster key; only the dialer has one; the keys differ. */
  'key-needed',
  'no-key',
  'other-key',
] as const

const REFUSAL = s.extensible(s.struct({ reason: s.choice(REFUSAL_REASONS), text: s.text }))
export type HelloRefusal = s.ValueOf<typeof REFUSAL>

export function helloFrame(hello: Hello, magic: number = PEER_MAGIC): Uint8Array {
  return frameOf(FRAME.HELLO, (w) => {
    writeIdentity(w, magic, hello.version, hello)
    w.hex(hello.to)
    w.u8((hello.versionMax ?? hello.version) - hello.version)
    if (magic !== PEER_MAGIC) w.bool(hello.bulk === true)
  })
}
export function readHello(r: ByteReader, magic: number = PEER_MAGIC): Hello {
  const head = { ...readIdentity(r, magic), to: NODE_ID.read(r) }
  // The hello of release 0.0.1 ends here, and must be read to be refused with a reason.
  const newer = r.left > 0 ? r.u8() : 0
  const hello = newer > 0 ? { ...head, versionMax: head.version + newer } : head
  const [lane] = r.raw(r.left)
  return magic !== PEER_MAGIC && lane === 1 ? { ...hello, bulk: true } : hello
}

export function offeredVersions({ version, versionMax = version }: Hello): VersionRange {
  return { min: version, max: versionMax }
}

export function welcomeFrame(welcome: Welcome, magic: number = PEER_MAGIC): Uint8Array {
  return frameOf(FRAME.WELCOME, (w) => {
    writeIdentity(w, magic, welcome.version, welcome)
    if (magic !== PEER_MAGIC) w.u16(PEER_VERSION)
  })
}
export function readWelcome(r: ByteReader, magic: number = PEER_MAGIC): Welcome {
  const welcome = readIdentity(r, magic)
  r.raw(r.left)
  return welcome
}

export function refusalFrame(refusal: HelloRefusal): Uint8Array {
  return frameOf(FRAME.REFUSAL, (w) => REFUSAL.write(w, refusal))
}
export const readRefusal = REFUSAL.read

function writeIdentity(w: ByteWriter, magic: number, version: number, identity: Identity): void {
  w.u32(magic).u16(version)
  w.hex(identity.clusterId)
  w.hex(identity.nodeId)
  writeStarts(w, identity.starts)
}
function readIdentity(r: ByteReader, magic: number): Welcome {
  const told = r.u32()
  if (told !== magic) throw new Truncated(`unexpected magic number 0x${told.toString(16)}`)
  return {
    version: r.u16(),
    clusterId: CLUSTER_ID.read(r),
    nodeId: NODE_ID.read(r),
    starts: readStarts(r),
  }
}

function writeStarts(w: ByteWriter, starts: Starts): void {
  assert(starts.length <= STARTS_MAX, `the boot history has at most ${STARTS_MAX} entries`)
  w.u8(starts.length)
  for (const { bootCount, id } of starts) w.i64(bootCount).hex(id)
}
function readStarts(r: ByteReader): Starts {
  const count = r.u8()
  if (count === 0 || count > STARTS_MAX) throw new Truncated(`invalid boot history length ${count}`)
  const first = readStart(r, 0)
  const later: Start[] = []
  let last = first
  while (later.length < count - 1) {
    last = readStart(r, last.bootCount)
    later.push(last)
  }
  return [first, ...later]
}
function readStart(r: ByteReader, after: number): Start {
  const bootCount = r.u53()
  if (bootCount <= after)
    throw new Truncated(`boot history out of order: ${bootCount} after ${after}`)
  return { bootCount, id: toHex(r.raw(START_ID_BYTES)) }
}
