// The work that clients' requests cause on a range's leader, and how a move or split would divide it.
//
// A request that covers partitions on both sides of a split is afterwards sent to both leaders. Its
// batches give no relief either, because a client that batches sends smaller ones when it is
// answered sooner. Only requests that lie on one side, and deliveries of new records, move away.

/** In µs at the list prices of broker/range/range-work-meter.ts. */
export interface PartitionWork {
  /** Its batches and reads, in all requests. */
  parts: number
  /** Appending its batches, which every replica does. */
  stored: number
  /** Records delivered to consumers that read from the leader. No batching changes their number. */
  delivered: number
  /** Records delivered to consumers that read from any replica. They stay while the replica does. */
  streamed: number
  /** Of the requests within the range whose lowest partition this is: their fixed cost, and their parts. */
  firstRequests: number
  firstParts: number
  /** The same by their highest partition. */
  lastRequests: number
  lastParts: number
}

/** What another leader would take over, in the same unit. */
export interface Transfer {
  /** The work that leaves this broker. */
  readonly relief: number
  /** The work that the other broker gets. */
  readonly added: number
  /** The other broker's further work as a replica. */
  readonly stored: number
  /** The further work that passes between them if this broker gives up its replica. */
  readonly streamed: number
}

export interface SplitPoint {
  /** The first partition of the right child. */
  readonly at: number
  /** The child that gets the other leader. */
  readonly side: 'left' | 'right'
}

export type WorkByPartition = ReadonlyMap<number, Readonly<PartitionWork>>

export function noWork(): PartitionWork {
  return {
    parts: 0,
    stored: 0,
    delivered: 0,
    streamed: 0,
    firstRequests: 0,
    firstParts: 0,
    lastRequests: 0,
    lastParts: 0,
  }
}

/** Adds `weight * b` to `a`. */
export function addWork(a: PartitionWork, b: Readonly<PartitionWork>, weight: number = 1): void {
  a.parts += weight * b.parts
  a.stored += weight * b.stored
  a.delivered += weight * b.delivered
  a.streamed += weight * b.streamed
  a.firstRequests += weight * b.firstRequests
  a.firstParts += weight * b.firstParts
  a.lastRequests += weight * b.lastRequests
  a.lastParts += weight * b.lastParts
}

function sumOf(partitions: WorkByPartition): PartitionWork {
  const sum = noWork()
  for (const work of partitions.values()) addWork(sum, work)
  return sum
}

export function wholeTransfer(partitions: WorkByPartition): Transfer {
  const { parts, stored, delivered, streamed, firstRequests } = sumOf(partitions)
  const work = parts + delivered + firstRequests
  return { relief: work, added: work, stored, streamed }
}

/** All that a range causes on its leader, without the appends. */
export function totalWork(partitions: WorkByPartition): number {
  const { relief, streamed } = wholeTransfer(partitions)
  return relief + streamed
}

/** Leaves out the splits whose doubled requests would cost more than the work that they move. */
export function* splitTransfers(partitions: WorkByPartition): Generator<Transfer & SplitPoint> {
  const left = noWork()
  const right = sumOf(partitions)
  const sorted = [...partitions].sort(([a], [b]) => a - b)
  for (const [index, [at, work]] of sorted.entries()) {
    const doubled = left.firstRequests - left.lastRequests
    for (const side of index === 0 ? [] : (['right', 'left'] as const)) {
      const moved = side === 'left' ? left : right
      const requests = side === 'left' ? left.lastRequests : right.firstRequests
      const relief =
        requests + (side === 'left' ? left.lastParts : right.firstParts) + moved.delivered
      const added = requests + doubled + moved.parts + moved.delivered
      const { stored, streamed } = moved
      if (relief >= doubled) yield { at, side, relief, added, stored, streamed }
    }
    addWork(left, work)
    addWork(right, work, -1)
  }
}
