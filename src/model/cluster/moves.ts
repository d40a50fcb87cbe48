// The progress of repairs, drains and moves off full disks.

import type { NodeId } from '../ids.ts'

export interface MoveProgress {
  /** The size of the sealed segments that have yet to be copied or handed over. */
  readonly bytesLeft: number
  /** Over the last few minutes. 0 until a segment has moved. */
  readonly bytesPerSecond: number
  /** The part of `bytesLeft` for which no broker has room. */
  readonly bytesWithoutRoom: number
}

/** A server whose segments the other servers could not take over. */
export interface Shortfall {
  /** The node id of its first core. */
  readonly serverId: NodeId
  /** They lack at least this much room. */
  readonly bytes: number
}

export interface Moves extends MoveProgress {
  readonly shortfalls: readonly Shortfall[]
}

/** For the segments that have room. Undefined while none of them moves. */
export function secondsLeft(progress: MoveProgress): number | undefined {
  const bytes = progress.bytesLeft - progress.bytesWithoutRoom
  return bytes > 0 && progress.bytesPerSecond > 0
    ? Math.ceil(bytes / progress.bytesPerSecond)
    : undefined
}

/** Such as "1.2 TiB left to move at 150 MiB/s, about 2.3 h". Undefined if nothing is left. */
export function showProgress(
  progress: MoveProgress,
  size: (bytes: number) => string,
): string | undefined {
  const { bytesLeft, bytesPerSecond, bytesWithoutRoom } = progress
  if (bytesLeft === 0) return undefined
  const seconds = secondsLeft(progress)
  const pace =
    seconds === undefined ? '' : ` at ${size(bytesPerSecond)}/s, about ${showSeconds(seconds)}`
  const blocked =
    bytesWithoutRoom === 0 ? '' : ` (${size(bytesWithoutRoom)} waiting for disk space)`
  return `${size(bytesLeft)} left to move${pace}${blocked}`
}

function showSeconds(seconds: number): string {
  if (seconds < 120) return `${seconds} s`
  return seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${(seconds / 3600).toFixed(1)} h`
}
