// How much a server's disk can take, and how much it should give up. Shares are of the space above
// the reserve, so a disk that refuses writes is at 100 %.

/** Segments move off a disk above this share, to disks that stay below the next. */
const CROWDED_SHARE = 0.85
const ROOMY_SHARE = 0.8
/** Repair leaves this share for writes. */
const WRITES_SHARE = 0.1

export interface ServerDisk {
  /** The size and the free space, each without the reserve. */
  readonly usableBytes: number
  readonly availableBytes: number
  /** The segments of all cores. */
  readonly storedBytes: number
}

/** On a disk that holds mostly other files, room for the segments to double is enough for writes. */
export function repairRoom({ usableBytes, availableBytes, storedBytes }: ServerDisk): number {
  return Math.max(
    0,
    availableBytes - WRITES_SHARE * usableBytes,
    (availableBytes - storedBytes) / 2,
  )
}

/** The room for segments from crowded disks. */
export function moveRoom({ usableBytes, availableBytes }: ServerDisk): number {
  return Math.max(0, availableBytes - (1 - ROOMY_SHARE) * usableBytes)
}

export function excessBytes({ usableBytes, availableBytes }: ServerDisk): number {
  return Math.max(0, (1 - CROWDED_SHARE) * usableBytes - availableBytes)
}
