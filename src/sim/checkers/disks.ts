// Checks durability [I7] and replica consistency [I2] by reading the brokers' disks directly:
//
// - A record that is read, or acknowledged at acks=all, is durable on `min_insync_replicas` disks.
// - A record acknowledged in an open segment is durable on all its replicas.
// - A record acknowledged by a seal is durable on all replicas or on all tail holders.
// - When a sealed segment drops a replica, enough others have its last entry.
// - Every entry in a running broker's segment files is durable.
// - Copies of an entry on different brokers are identical.

import { utf8 } from '../../base/bytes.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Machine, Watcher } from '../machine.ts'
import { lastEntry, type SegmentFiles, segmentFiles, unsyncedEntries } from './segment-files.ts'

/**
 * Sampling intervals: a disk scan costs as much as hundreds of records. Records acknowledged by a
 * seal are sampled most, because they may have been on a single disk before it.
 */
const CHECK_EVERY = { acknowledged: 25, 'acknowledged by a seal': 4, read: 500 } as const

/** A minimum number of copies, or sets of nodes of which one set must all have a copy. */
export type RequiredCopies = number | readonly (readonly NodeId[])[]

export interface DiskCheckerOptions {
  readonly machines: readonly Machine[]
  readonly watcher: Watcher
  /** Whether the broker's data may be missing or corrupt. */
  readonly mayLack: (broker: number) => boolean
  /** Whether the broker's files may be corrupt. */
  readonly mayBeWrong: (broker: number) => boolean
}

export class DiskChecker {
  /** Number of durability checks performed. */
  looks = 0
  private readonly options: DiskCheckerOptions
  private readonly told = { acknowledged: 0, 'acknowledged by a seal': 0, read: 0 }

  constructor(options: DiskCheckerOptions) {
    this.options = options
  }

  /** Checks that a sampled record is durable. `nameOf` returns its RecordChecker name. */
  mustHave(nameOf: () => string, due: () => RequiredCopies, how: keyof typeof CHECK_EVERY): void {
    if (this.told[how]++ % CHECK_EVERY[how] !== 0) return
    this.looks++
    const name = nameOf()
    const wanted = Buffer.from(utf8(`${name}\n`))
    const { machines, mayLack, watcher } = this.options
    const holds = ({ disk }: Machine, broker: number): boolean =>
      mayLack(broker) || has(disk, wanted)
    const must = due()
    // Stop scanning disks as soon as the requirement is met.
    let found = 0
    const satisfied =
      typeof must === 'number'
        ? machines.some((machine, broker) => holds(machine, broker) && ++found >= must)
        : must.some((nodes) =>
            machines.every(
              (machine, broker) => !isRequired(machine, nodes) || holds(machine, broker),
            ),
          )
    if (satisfied) return
    const holders = machines.filter(holds)
    const where = holders.map(({ host }) => host).join(' ')
    const lacking = (nodes: readonly NodeId[]): string =>
      machines
        .filter((machine) => isRequired(machine, nodes) && !holders.includes(machine))
        .map(({ host }) => host)
        .join(' ')
    const required =
      typeof must === 'number'
        ? `${must} copies`
        : `copies on ${must.map(lacking).join(', or ')} too`
    watcher.violation(`${name} is ${how} and needs ${required}, but is durable only on: ${where}`)
  }

  /** After a replica is dropped, checks that the nodes in `left` have entry `end - 1`. */
  mustRemain(key: string, end: number, wanted: number, left: readonly NodeId[]): void {
    const { machines, mayBeWrong, mayLack, watcher } = this.options
    const last = lastEntry(
      machines.filter((_, broker) => !mayBeWrong(broker)).map(({ disk }) => disk),
      key,
      end,
    )
    if (last === undefined) return
    this.looks++
    const lacking = machines.filter(({ disk, nodeId, ready }, broker) => {
      if (nodeId === undefined || !left.includes(nodeId) || !ready) return false
      return !mayLack(broker) && !has(disk, last)
    })
    const holders = left.length - lacking.length
    if (holders >= Math.min(wanted, left.length)) return
    const names = lacking.map(({ host }) => host).join(' ')
    watcher.violation(
      `a replica of ${key} is dropped, but remaining replicas ${names} lack entry ${end - 1}`,
    )
  }

  /**
   * Checks that entries in segment files are durable there or in the WAL. Unsynced bytes stay
   * readable after a process restart, so recovery could mistake them for durable.
   */
  mustKeep(): void {
    const { machines, watcher } = this.options
    for (const { disk, host, ready } of machines) {
      if (!ready) continue
      for (const { segment, entry, batch } of unsyncedEntries(disk)) {
        if (has(disk, batch)) continue
        watcher.violation(`${host} has entry ${entry} of ${segment}, but it is not durable`)
        return
      }
    }
  }

  /** Compares entries across uncorrupted brokers. Returns every broker's entries. */
  compare(): readonly SegmentFiles[] {
    const { machines, mayBeWrong, watcher } = this.options
    const all = machines.map(({ disk }) => segmentFiles(disk))
    const expected = new Map<string, Map<number, { bytes: Uint8Array; host: string }>>()
    for (const [broker, files] of all.entries()) {
      if (mayBeWrong(broker)) continue
      const host = machines[broker]?.host ?? ''
      for (const [segment, entries] of files) {
        const known =
          expected.get(segment) ?? new Map<number, { bytes: Uint8Array; host: string }>()
        expected.set(segment, known)
        for (const [entry, bytes] of entries) {
          const other = known.get(entry)
          if (other === undefined) known.set(entry, { bytes, host })
          else if (Buffer.compare(other.bytes, bytes) !== 0) {
            watcher.violation(`entry ${entry} of ${segment}: ${other.host} and ${host} differ`)
          }
        }
      }
    }
    return all
  }
}

/** Whether the machine is one of `nodes`. A wiped machine has a new id and is exempt. */
function isRequired({ nodeId }: Machine, nodes: readonly NodeId[]): boolean {
  return nodeId !== undefined && nodes.includes(nodeId)
}

function has(disk: Machine['disk'], wanted: Buffer): boolean {
  for (const [, bytes] of disk.durable(['wal/', 'topics/', 'staged/'])) {
    const { buffer, byteOffset, length } = bytes
    if (Buffer.from(buffer, byteOffset, length).includes(wanted)) return true
  }
  return false
}
