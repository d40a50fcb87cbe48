// Checks durability [I7] and replica consistency [I2] by reading the brokers' disks directly:
//
// - A record that is read, or acknowledged at acks=all, is durable on `min_insync_replicas` disks.
// - A record acknowledged in an open segment is durable on all its replicas.
// - A record acknowledged by a seal is durable on all replicas or on all tail holders.
// - When a sealed segment drops a replica, enough others have its last entry.
// - Every entry in a running broker's segment files is durable.
// - Copies of an entry on different brokers are identical.

import { utf8 } from '../../base/bytes.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Context } from '../context.ts'
import type { Machine } from '../machine.ts'
import { exempt } from './exemptions.ts'
import { lastEntry, segmentFiles, unsyncedEntries } from './segment-files.ts'

/**
 * Sampling intervals: a disk scan costs as much as hundreds of records. Records acknowledged by a
 * seal are sampled most, because they may have been on a single disk before it.
 */
const CHECK_EVERY = { acknowledged: 25, 'acknowledged by a seal': 4, read: 500 } as const

/** A minimum number of copies, or sets of nodes of which one set must all have a copy. */
export type RequiredCopies = number | readonly (readonly NodeId[])[]

/** The brokers whose data may be missing, and those whose files may also be corrupt. */
type Damage = Readonly<Record<'lacking' | 'corrupted', ReadonlySet<number>>>

export class DiskChecker {
  private readonly context: Context
  private readonly machines: readonly Machine[]
  private readonly damage: Damage
  private readonly reported = { acknowledged: 0, 'acknowledged by a seal': 0, read: 0 }

  constructor(context: Context, damage: Damage) {
    this.context = context
    this.machines = context.cluster.machines
    this.damage = damage
  }

  private mayLack(broker: number): boolean {
    return this.damage.lacking.has(broker) && exempt('damaged-disk')
  }

  private mayBeWrong(broker: number): boolean {
    return this.damage.corrupted.has(broker) && exempt('damaged-disk')
  }

  /** Checks that a sampled record is durable. `nameOf` returns its RecordChecker name. */
  mustHave(nameOf: () => string, due: () => RequiredCopies, how: keyof typeof CHECK_EVERY): void {
    if (this.reported[how]++ % CHECK_EVERY[how] !== 0 && exempt('sampled-durability')) return
    this.context.count('durability checks')
    const name = nameOf()
    const wanted = Buffer.from(utf8(`${name}\n`))
    const { machines } = this
    const holds = ({ disk }: Machine, broker: number): boolean =>
      this.mayLack(broker) || has(disk, wanted)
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
    this.context.violation(
      `${name} is ${how} and needs ${required}, but is durable only on: ${where}`,
    )
  }

  /** After a replica is dropped, checks that the nodes in `left` have entry `end - 1`. */
  mustRemain(key: string, end: number, wanted: number, left: readonly NodeId[]): void {
    const { machines } = this
    const last = lastEntry(
      machines.filter((_, broker) => !this.mayBeWrong(broker)).map(({ disk }) => disk),
      key,
      end,
    )
    if (last === undefined) return
    this.context.count('durability checks')
    const lacking = machines.filter(({ disk, nodeId, ready }, broker) => {
      if (nodeId === undefined || !left.includes(nodeId) || !ready) return false
      return !this.mayLack(broker) && !has(disk, last)
    })
    const holders = left.length - lacking.length
    if (holders >= Math.min(wanted, left.length)) return
    const names = lacking.map(({ host }) => host).join(' ')
    this.context.violation(
      `a replica of ${key} is dropped, but remaining replicas ${names} lack entry ${end - 1}`,
    )
  }

  /**
   * Checks that entries in segment files are durable there or in the WAL. Unsynced bytes stay
   * readable after a process restart, so recovery could mistake them for durable.
   */
  mustKeep(): void {
    const { machines } = this
    for (const { disk, host, ready } of machines) {
      if (!ready) continue
      for (const { segment, entry, batch } of unsyncedEntries(disk)) {
        if (has(disk, batch)) continue
        this.context.violation(`${host} has entry ${entry} of ${segment}, but it is not durable`)
        return
      }
    }
  }

  /** Compares entries across uncorrupted brokers. */
  compare(): void {
    const { machines } = this
    const all = machines.map(({ disk }) => segmentFiles(disk))
    const expected = new Map<string, Map<number, { bytes: Uint8Array; host: string }>>()
    for (const [broker, files] of all.entries()) {
      if (this.mayBeWrong(broker)) continue
      const host = machines[broker]?.host ?? ''
      for (const [segment, entries] of files) {
        const known =
          expected.get(segment) ?? new Map<number, { bytes: Uint8Array; host: string }>()
        expected.set(segment, known)
        for (const [entry, bytes] of entries) {
          const other = known.get(entry)
          if (other === undefined) known.set(entry, { bytes, host })
          else if (Buffer.compare(other.bytes, bytes) !== 0) {
            this.context.violation(`entry ${entry} of ${segment}: ${other.host} and ${host} differ`)
          }
        }
      }
    }
  }

  /** After a graceful stop, each broker has exactly the entries of its sealed segments. */
  mustBeComplete(topics: readonly Topic[]): void {
    for (const [broker, { nodeId, host, disk }] of this.machines.entries()) {
      if (nodeId === undefined || this.mayBeWrong(broker)) continue
      const files = segmentFiles(disk)
      for (const { topicId, ranges } of topics) {
        for (const { range, segments } of ranges) {
          for (const { segment, state, replicas, endEntry = 0 } of segments) {
            if (state !== 'sealed' || !replicas.includes(nodeId)) continue
            const key = `${topicId}/${range}/${segment}`
            const entries = [...(files.get(key)?.keys() ?? [])]
            if (entries.length !== endEntry || entries.some((entry) => entry >= endEntry))
              this.context.violation(
                `${host} has the entries [${entries.join()}] of ${key}, which ended at ${endEntry}`,
              )
          }
        }
      }
    }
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
