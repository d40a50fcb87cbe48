// Locks the data directory and checks that its parts agree on the node id and boot count.
//
//   lock        held while the process lives
//   node.json   identity and boot counts
//   journal/    metadata         } each file header carries node id and boot count
//   wal/        entries          } (wal-location.ts: it may lie in `wal_dir` instead)
//   core-2/     the data directory of a further core (cores.ts)
//
// A partly restored or wiped directory must not vote or serve: it may have lost acknowledged data.
// So every boot writes its number to all three places before sending anything that depends on them,
// and the next boot compares them. A crash between those writes must not invalidate the directory,
// so node.json records their progress:
//
//                                         node.json              journal   wal
//                               journalBoots walBoots starting
//   after the previous boot          6          6        6          6       6
//   1  openDataDir                   6          6        7          6       6
//   2  the journal opens             6          6        7          7       6
//   3  confirm; may now vote         7          6        7          7       6
//   4  the WAL opens                 7          6        7          7       7
//   5  confirm                       7          7        7          7       7
//
// Invariant: journalBoots <= journal <= starting and walBoots <= wal <= starting. A restored log
// breaks the lower bound, a restored node.json the upper. An unconfirmed boot has sent nothing, so
// losing it is safe. A log may be missing only while its confirmed count is 0.
//
// A fully restored directory is consistent, so only peers can tell that it is stale. Each boot
// therefore has a random id, and node.json keeps the latest boot seen of each peer. Once a peer
// reports the directory as stale, it can never start again under its node id.

import type { Address } from '../../base/address.ts'
import { assert } from '../../base/assert.ts'
import { fromHex, toHex } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import {
  newestStart,
  START_ID_BYTES,
  type Start,
  type StartMemory,
  type Starts,
  withStart,
} from '../../model/cluster/boot-history.ts'
import type { NodeId } from '../../model/ids.ts'
import { type Disk, DiskError, type DiskLock } from '../../ports/disk.ts'
import type { Random } from '../../ports/random.ts'
import { readLogIdentity } from '../wal/recover.ts'
import { type LogIdentity, WAL_DIR } from '../wal/types.ts'
import { checkNotCopy, type FindOriginal } from './copy-mark.ts'
import { CoreDirs, type CorePlace, checkCores, namesIn } from './cores.ts'
import { makeRoomForBoot } from './leftovers.ts'
import { logFault } from './log-faults.ts'
import { checkWalIsLost, forgetWal } from './lost-wal.ts'
import {
  NODE_FILE,
  type NodeCluster,
  type NodeRecord,
  newRecord,
  readNodeFile,
  writeNodeFile,
} from './node-file.ts'
import { withWalOn } from './wal-files.ts'
import { LOCK_FILE, partError, type WalDirOptions, WalLocation } from './wal-location.ts'

/** Maximum peers whose latest boot is stored. The least recently seen is evicted. */
const PEER_BOOTS_MAX = 4096
/** Maximum stored peer addresses. One reachable peer is enough to rejoin after a restart. */
const PEERS_MAX = 64

export interface DataDirOptions {
  readonly disk: Disk
  readonly random: Random
  readonly displayName: string
  readonly journalDir: string
  readonly walDir?: WalDirOptions | undefined
  /** Absent: the broker is the only core of its server. */
  readonly place?: CorePlace | undefined
  readonly findOriginal?: FindOriginal
}

export interface DataDir extends StartMemory {
  /** The data directory, with `wal/` wherever it lies. */
  readonly disk: Disk
  /** Undefined if the WAL is in the data directory. */
  readonly walDisk: Disk | undefined
  readonly cores: CoreDirs
  readonly nodeId: NodeId
  /** Undefined until the node has joined or founded a cluster. */
  readonly cluster: NodeCluster | undefined
  /** Peer addresses stored before this boot. */
  readonly peers: readonly Address[]
  /** The number of the current boot. */
  readonly bootCount: number
  /** The current boot and recent earlier ones. */
  readonly starts: Starts
  /** Whether this boot initialised the directory. */
  readonly fresh: boolean
  /** Whether an earlier boot came as far as opening the WAL. */
  readonly hasServed: boolean
  /** Written into the file headers of the journal and the WAL. */
  readonly identity: LogIdentity
  /** Durably records the node's cluster, which never changes afterwards. */
  saveCluster(cluster: NodeCluster): Promise<void>
  /** Durably stores peer addresses. After a failure, the next write includes them. */
  savePeers(peers: readonly Address[]): Promise<void>
  /**
   * Records that the log has opened under `identity`. Await it before sending anything that depends
   * on that log. Calls must not overlap.
   */
  confirm(part: 'journal' | 'wal'): Promise<void>
  /** Marks the directory as stale for good: broker `by` has seen a later boot of this node. */
  refuse(by: NodeId): Promise<void>
  /** Releases the directory lock. */
  close(): Promise<void>
}

/** The error for a stale data directory, raised on detection and at every later boot. */
export function staleDataDirError(node: NodeId, by: NodeId): EastGuardError {
  return new EastGuardError(
    'DATA_DIR_MISMATCH',
    `this data directory is an older copy of node ${node}: broker ${by} has seen a boot that the directory does not record, or recover-metadata has declared the node lost. ` +
      'Acknowledged writes or votes may be missing, so it cannot be used with this node id',
    {
      detail: { node, by },
      hint: 'keep this directory, which may hold the only copy of some records, and stop any broker that was started from a snapshot of it. With a new data_dir and wal_dir, this broker joins as a new node; see docs/reference/failures.md#a-copy-of-a-running-broker',
    },
  )
}

/**
 * Rejects with DATA_DIR_IN_USE, DATA_DIR_UNUSABLE, DATA_DIR_NEWER or DATA_DIR_MISMATCH, or with
 * INVALID_CONFIG for too few cores, having changed nothing but the lock files and the mark of a copy,
 * unless a write or a move of the WAL fails.
 */
export async function openDataDir(options: DataDirOptions): Promise<DataDir> {
  const locks = await takeLocks(options)
  return releasingOnError(locks, async () => {
    const found = await readNodeFile(options.disk)
    await checkJournal(options, found)
    const names = await namesIn(options.disk)
    if (found !== undefined) await checkNotCopy(options.disk, names, found, options.findOriginal)
    await checkCores(options.disk, names, found, options.place)
    await locks.wal.find(found)
    if (found !== undefined)
      await makeRoomForBoot(withWalOn(options.disk, locks.wal.disk), options.journalDir, found)
    const record = await locks.wal.settle(found ?? newRecord(options.random, options.displayName))
    return beginBoot(options, locks, record, record.starting === 0)
  })
}

/** A data directory locked for inspection. */
export interface LockedDataDir {
  /** As in DataDir. */
  readonly disk: Disk
  /** Continues with a normal boot. `DataDir.close` then releases the lock. */
  open(): Promise<DataDir>
  close(): Promise<void>
}

/**
 * Changes only the locks. Rejects like openDataDir, and also if node.json is missing. With
 * `withoutWal` the WAL must be lost, and counts as empty; `siblings` are the server's other cores.
 */
export async function lockDataDir(
  options: DataDirOptions,
  withoutWal: boolean = false,
  siblings: readonly NodeId[] = [],
): Promise<LockedDataDir> {
  const { disk } = options
  await readExisting(disk)
  const locks = await takeLocks(options)
  const record = await releasingOnError(locks, async () => {
    const found = await readExisting(disk)
    await checkJournal(options, found)
    await (withoutWal
      ? checkWalIsLost(disk, locks.wal, found, siblings)
      : locks.wal.findAsGiven(found))
    return found
  })
  const open = async (): Promise<DataDir> => {
    await makeRoomForBoot(withWalOn(disk, locks.wal.disk), options.journalDir, record)
    const usable = withoutWal ? await forgetWal(disk, record) : locks.wal.recordedIn(record)
    return beginBoot(options, locks, usable, false)
  }
  return {
    disk: withWalOn(disk, locks.wal.disk),
    open: () => releasingOnError(locks, open),
    close: () => locks.release(),
  }
}

async function readExisting(disk: Disk): Promise<NodeRecord> {
  const found = await readNodeFile(disk).catch((error: unknown) => {
    throw toDataDirError(error)
  })
  if (found !== undefined) return found
  return missing()
}

function missing(): never {
  throw new EastGuardError('DATA_DIR_UNUSABLE', `there is no ${NODE_FILE}: is it a data directory?`)
}

async function beginBoot(
  { disk, random, displayName, journalDir }: DataDirOptions,
  locks: Locks,
  record: NodeRecord,
  fresh: boolean,
): Promise<DataDir> {
  const bootCount = record.starting + 1
  const starts = withStart(record.starts, { bootCount, id: toHex(random.bytes(START_ID_BYTES)) })
  const starting: NodeRecord = { ...record, displayName, starting: bootCount, starts }
  if (record.journalBoots === 0) await disk.makeDir(journalDir)
  await locks.wal.disk.makeDir(WAL_DIR)
  // Makes the new directories in the data directory durable as well.
  await writeNodeFile(disk, starting)
  return opened({ disk, random }, locks, starting, starts, fresh)
}

interface Locks extends DiskLock {
  readonly wal: WalLocation
}

async function takeLocks({ disk, walDir }: DataDirOptions): Promise<Locks> {
  const lock = await takeLock(disk)
  const wal = new WalLocation(disk, walDir)
  const release = async (): Promise<void> => {
    await wal.close()
    await lock.release()
  }
  return { wal, release }
}

async function releasingOnError<T>(locks: Locks, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    await locks.release()
    throw toDataDirError(error)
  }
}

async function takeLock(disk: Disk): Promise<DiskLock> {
  try {
    return await disk.lock(LOCK_FILE)
  } catch (error) {
    if (error instanceof DiskError && error.fault === 'locked') {
      throw new EastGuardError(
        'DATA_DIR_IN_USE',
        `the data directory is in use: ${error.message}`,
        {
          cause: error,
        },
      )
    }
    throw toDataDirError(error)
  }
}

/** Reports a disk error at start-up as DATA_DIR_UNUSABLE. */
function toDataDirError(error: unknown): unknown {
  if (!(error instanceof DiskError)) return error
  const message = `the data directory cannot be used: ${error.message}`
  return new EastGuardError('DATA_DIR_UNUSABLE', message, { cause: error })
}

async function checkJournal(
  { disk, journalDir }: DataDirOptions,
  record: NodeRecord | undefined,
): Promise<void> {
  if (record?.refusedBy !== undefined) throw staleDataDirError(record.nodeId, record.refusedBy)
  const fault = logFault(await readLogIdentity(disk, journalDir), record, 'journalBoots')
  if (fault !== undefined) throw partError(journalDir, fault)
}

function opened(
  { disk, random }: Pick<DataDirOptions, 'disk' | 'random'>,
  locks: Locks,
  record: NodeRecord,
  starts: Starts,
  fresh: boolean,
): DataDir {
  const { bootCount } = newestStart(starts)
  const writer = new NodeFileWriter(disk, record)
  const met = new Map(record.met)
  let { cluster } = record
  let peers = addressesOf(record.peers)
  const walDisk = locks.wal.disk === disk ? undefined : locks.wal.disk
  return {
    disk: withWalOn(disk, locks.wal.disk),
    walDisk,
    cores: new CoreDirs(record, {
      disk,
      walDisk,
      random,
      save: (server) => writer.change({ server }),
    }),
    nodeId: record.nodeId,
    get cluster() {
      return cluster
    },
    peers: record.peers,
    bootCount,
    starts,
    fresh,
    hasServed: record.walBoots > 0,
    identity: { nodeIdBytes: fromHex(record.nodeId), bootCount },
    saveCluster: async (joined) => {
      assert(cluster === undefined, 'a node belongs to one cluster')
      await writer.change({ cluster: joined })
      cluster = joined
    },
    savePeers: async (now) => {
      const kept = now.slice(0, PEERS_MAX)
      const next = addressesOf(kept)
      // The addresses are unchanged, but may not be durable yet.
      if (next === peers) return writer.flush()
      peers = next
      return writer.change({ peers: kept })
    },
    confirm: (part) =>
      writer.change(
        part === 'journal'
          ? { journalBoots: bootCount }
          : { walBoots: bootCount, hasInventory: true },
      ),
    lastStartOf: (node) => met.get(node),
    remember: (node, start) =>
      keep(met, node, start) ? writer.change({ met: new Map(met) }) : writer.flush(),
    refuse: (by) => writer.change({ refusedBy: by }),
    close: async () => {
      await writer.idle()
      await locks.release()
    },
  }
}

/** Equal for equal sets of addresses. */
function addressesOf(peers: readonly Address[]): string {
  return peers
    .map(({ host, port }) => `${host}:${port}`)
    .sort()
    .join()
}

/** Records a peer's boot in LRU order. True if it is newer than the stored one. */
function keep(met: Map<NodeId, Start>, node: NodeId, start: Start): boolean {
  const known = met.get(node)
  const isNewer = known === undefined || start.bootCount > known.bootCount
  met.delete(node)
  met.set(node, isNewer ? start : known)
  if (met.size > PEER_BOOTS_MAX) {
    for (const oldest of met.keys()) {
      met.delete(oldest)
      break
    }
  }
  return isNewer
}

/**
 * Serialises writes of node.json, which share one temporary file and must stay in order. Changes
 * made during a write are batched into the next one.
 */
class NodeFileWriter {
  private readonly disk: Disk
  private newest: NodeRecord
  private written: NodeRecord
  private inFlight: { readonly record: NodeRecord; readonly ended: Promise<void> } | undefined
  private next: Promise<void> | undefined

  /** `record` is the current content of the file. */
  constructor(disk: Disk, record: NodeRecord) {
    this.disk = disk
    this.newest = record
    this.written = record
  }

  /** Durable when it resolves. After a failure, the next write includes the change. */
  change(change: Partial<NodeRecord>): Promise<void> {
    this.newest = { ...this.newest, ...change }
    return this.flush()
  }

  /** Resolves when all changes are durable. */
  flush(): Promise<void> {
    if (this.inFlight?.record === this.newest) return this.inFlight.ended
    if (this.inFlight === undefined && this.written === this.newest) return Promise.resolve()
    const before = this.inFlight?.ended.catch(() => undefined) ?? Promise.resolve()
    this.next ??= before.then(() => this.write())
    return this.next
  }

  /** Waits for the writes that are currently running or queued. */
  async idle(): Promise<void> {
    await (this.next ?? this.inFlight?.ended)?.catch(() => undefined)
  }

  private write(): Promise<void> {
    const record = this.newest
    this.next = undefined
    const ended = writeNodeFile(this.disk, record).then(
      () => {
        this.written = record
        this.inFlight = undefined
      },
      (error: unknown) => {
        this.inFlight = undefined
        throw error
      },
    )
    this.inFlight = { record, ended }
    return ended
  }
}
