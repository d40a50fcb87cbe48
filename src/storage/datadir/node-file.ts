// node.json holds the data directory's identity. A checksum detects accidental edits.
//
//   { "format": 5, "nodeId": "...", "displayName": "...",
//     "cluster": { "id": "...", "foundedMs": 1767225600000, "shards": 256, "founder": true },
//     "peers": ["b:2922", ...],
//     "journalBoots": 6, "walBoots": 6, "starting": 7, "starts": ["1:5be0...", ..., "7:03af..."],
//     "met": ["<node id> 12:77c1...", ...], "refusedBy": "<node id>", "checksum": "1f2e3d4c" }
//
// `starting` is the latest boot begun; `journalBoots` and `walBoots` are the latest confirmed in
// each log (see data-dir.ts). `starts` lists this node's recent boots. `met` has each peer's latest
// known boot, least recently seen first. `refusedBy` marks the directory as stale.
//
// With `wal_dir` the format is 6 and adds `"wal": { "dir", "discard", "dataDir" }` (see
// wal-location.ts). Once a server has a further core, it is 7 and adds `"server": { "id", "core",
// "others", "former" }` (see cores.ts).
//
// The lowest format that fits is written. Every start rewrites the file, and a broker that its older
// peers then refuse must be able to return to their release.

import type { Address } from '../../base/address.ts'
import { fromUtf8, toHex, utf8 } from '../../base/bytes.ts'
import { crc32c } from '../../base/checksum.ts'
import { EastGuardError, ERRORS } from '../../base/errors.ts'
import type { Start, Starts } from '../../model/cluster/boot-history.ts'
import type { ClusterIdentity } from '../../model/cluster/swim.ts'
import { clusterId, type NodeId, nodeId } from '../../model/ids.ts'
import type { Disk } from '../../ports/disk.ts'
import type { Random } from '../../ports/random.ts'
import { readIfExists, replaceFile } from '../checked-file.ts'

export const NODE_FILE = 'node.json'
const FORMAT = 7
const FORMAT_WITHOUT_CORES = 6
const FORMAT_WITHOUT_WAL_DIR = 5
/** Format 4 has no `hasInventory`. */
const OLDEST_FORMAT = 4
const ID_BYTES = 16

/** Stands for the data directory among the directories that can hold the WAL. */
export const IN_DATA_DIR = ''

/** The cluster that a node permanently belongs to. */
export interface NodeCluster extends ClusterIdentity {
  /** This node founded the cluster, so it is the first member of every metadata shard. */
  readonly founder: boolean
}

export interface StoredCore {
  readonly core: number
  readonly nodeId: NodeId
}

/** The server that a node is a core of. Only the first core lists the others. */
export interface NodeServer {
  /** The node id of the first core. */
  readonly id: NodeId
  /** From 0. */
  readonly core: number
  readonly others: readonly StoredCore[]
  /** The cores that have been removed. */
  readonly former: readonly NodeId[]
}

export interface NodeRecord {
  readonly nodeId: NodeId
  readonly displayName: string
  /** Undefined until the node has joined or founded a cluster. */
  readonly cluster: NodeCluster | undefined
  readonly journalBoots: number
  readonly walBoots: number
  /** An `inventory` file has been written, so its absence is damage. */
  readonly hasInventory: boolean
  readonly starting: number
  /** Recent boots. Empty before the first boot. */
  readonly starts: Starts | readonly []
  readonly met: ReadonlyMap<NodeId, Start>
  /** Last known peer addresses. */
  readonly peers: readonly Address[]
  /** The broker that reported this directory as stale, if any. */
  readonly refusedBy: NodeId | undefined
  /** Undefined if the WAL is in the data directory and is not being moved. */
  readonly wal:
    | {
        readonly dir: string
        /** Holds a whole or partial copy that an unfinished move must remove. */
        readonly discard: string | undefined
        /** Where this data directory was when the record was written. */
        readonly dataDir: string
      }
    | undefined
  /** Undefined if the server has never had a further core. */
  readonly server: NodeServer | undefined
}

/** The JSON form of a NodeRecord. */
interface Written extends Omit<NodeRecord, 'starts' | 'met' | 'peers'> {
  readonly starts: readonly string[]
  readonly met: readonly string[]
  /** Absent in files written by older versions. */
  readonly peers: readonly string[] | undefined
}

/** Undefined if node.json does not exist. Throws DATA_DIR_NEWER or DATA_DIR_UNUSABLE. */
export async function readNodeFile(
  disk: Disk,
  path: string = NODE_FILE,
): Promise<NodeRecord | undefined> {
  const bytes = await readIfExists(disk, path)
  return bytes === undefined ? undefined : decode(bytes, path)
}

/** Durable when it resolves; a crash leaves the old record or the new. */
export function writeNodeFile(
  disk: Disk,
  record: NodeRecord,
  path: string = NODE_FILE,
): Promise<void> {
  return replaceFile(disk, path, [encode(record)])
}

/** The record of a node that has not started yet. */
export function newRecord(random: Random, displayName: string): NodeRecord {
  return {
    nodeId: nodeId(toHex(random.bytes(ID_BYTES))),
    displayName,
    cluster: undefined,
    journalBoots: 0,
    walBoots: 0,
    hasInventory: false,
    starting: 0,
    starts: [],
    met: new Map(),
    peers: [],
    refusedBy: undefined,
    wal: undefined,
    server: undefined,
  }
}

function formatOf({ server, wal }: NodeRecord): number {
  if (server !== undefined) return FORMAT
  return wal === undefined ? FORMAT_WITHOUT_WAL_DIR : FORMAT_WITHOUT_CORES
}

function encode(record: NodeRecord): Uint8Array {
  const written: Written = {
    ...record,
    starts: record.starts.map(startText),
    met: Array.from(record.met, ([node, start]) => `${node} ${startText(start)}`),
    peers: record.peers.map(addressText),
  }
  const content = { format: formatOf(record), ...written }
  return utf8(`${JSON.stringify({ ...content, checksum: checksumOf(content) }, undefined, 2)}\n`)
}

function decode(bytes: Uint8Array, path: string): NodeRecord {
  let parsed: unknown
  try {
    parsed = JSON.parse(fromUtf8(bytes))
  } catch (cause) {
    throw unusable(path, 'it is not JSON', cause)
  }
  if (typeof parsed !== 'object' || parsed === null) throw unusable(path, 'it is not an object')
  const { checksum, ...content } = parsed as Record<string, unknown>
  if (typeof content['format'] === 'number' && content['format'] > FORMAT) {
    const message = `${path} has format ${content['format']}, this version supports ${FORMAT}`
    throw new EastGuardError('DATA_DIR_NEWER', message)
  }
  if (typeof content['format'] === 'number' && content['format'] < OLDEST_FORMAT) {
    const message = `${path} has format ${content['format']}, this version reads ${OLDEST_FORMAT} to ${FORMAT}`
    throw new EastGuardError('DATA_DIR_UNUSABLE', message, {
      hint: 'start the version that wrote it, or keep it and use another data_dir',
    })
  }
  if (typeof content['format'] !== 'number' || checksum !== checksumOf(content)) {
    throw unusable(path, 'its checksum does not match')
  }
  // The checksum shows that a broker wrote the file, so the field types can be trusted.
  const record = content as unknown as Written
  return {
    nodeId: nodeId(record.nodeId),
    displayName: record.displayName,
    cluster:
      record.cluster === undefined
        ? undefined
        : { ...record.cluster, id: clusterId(record.cluster.id) },
    journalBoots: record.journalBoots,
    walBoots: record.walBoots,
    hasInventory: content['hasInventory'] === true,
    starting: record.starting,
    starts: record.starts.map(startOf) as unknown as Starts,
    met: new Map(record.met.map(metOf)),
    peers: record.peers?.map(addressOf) ?? [],
    refusedBy: record.refusedBy === undefined ? undefined : nodeId(record.refusedBy),
    wal: record.wal,
    server: record.server,
  }
}

function addressText({ host, port }: Address): string {
  return `${host}:${port}`
}

function addressOf(text: string): Address {
  const colon = text.lastIndexOf(':')
  return { host: text.slice(0, colon), port: Number(text.slice(colon + 1)) }
}

function startText({ bootCount, id }: Start): string {
  return `${bootCount}:${id}`
}

function startOf(text: string): Start {
  const [bootCount = '', id = ''] = text.split(':')
  return { bootCount: Number(bootCount), id }
}

function metOf(text: string): readonly [NodeId, Start] {
  const [node = '', start = ''] = text.split(' ')
  return [nodeId(node), startOf(start)]
}

function checksumOf(content: Readonly<Record<string, unknown>>): string {
  return crc32c(utf8(JSON.stringify(content)))
    .toString(16)
    .padStart(8, '0')
}

function unusable(path: string, what: string, cause?: unknown): EastGuardError {
  return new EastGuardError('DATA_DIR_UNUSABLE', `${path} is damaged: ${what}`, {
    cause,
    hint: ERRORS.DATA_DIR_MISMATCH.hint,
  })
}
