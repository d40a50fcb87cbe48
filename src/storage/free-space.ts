// Free disk space against the reserve. Below the reserve the disk counts as full, and only system
// topics may still be written, so that consumers can work off the backlog.

import type { Log } from '../ports/log.ts'
import type { LogStoreOptions } from './types.ts'

/** The disk stops counting as full when free space reaches this multiple of the reserve. */
const RESUME_RESERVE_FACTOR = 1.1
/** System topics leave this much of the reserve for metadata, fences and seals. */
const RESERVE_LEFT_SHARE = 0.25
const RESERVE_LEFT_BYTES_MAX = 16 * 1024 * 1024
const FULL_HINT =
  'free disk space, reduce topic retention, or drain this broker to move its data elsewhere'

export class FreeSpace {
  /** At the last poll, less the bytes appended since. */
  bytes = 0
  totalBytes = 0
  isFull = false
  private readonly reserveBytes: number
  private readonly log: Log

  constructor(reserveBytes: number, log: Log) {
    this.reserveBytes = reserveBytes
    this.log = log
  }

  get roomBytes(): number {
    return this.isFull ? 0 : Math.max(0, this.bytes - this.reserveBytes)
  }

  fits(bytes: number, mayUseReserve: boolean): boolean {
    const { reserveBytes } = this
    if (this.bytes >= reserveBytes + bytes) return true
    this.markFull()
    const leftBytes = Math.min(reserveBytes * RESERVE_LEFT_SHARE, RESERVE_LEFT_BYTES_MAX)
    return mayUseReserve && this.bytes >= leftBytes + bytes
  }

  /** A busy WAL may keep all its files as spares, but only within a tenth of the free space. */
  walSparesMax({ walFileBytes, walFilesMax }: LogStoreOptions): number {
    return Math.min(walFilesMax, Math.floor(this.bytes / 10 / walFileBytes))
  }

  markFull(): void {
    if (this.isFull) return
    this.isFull = true
    this.log.warn('the disk is full: writes are refused', {
      freeBytes: this.bytes,
      reserveBytes: this.reserveBytes,
      hint: FULL_HINT,
    })
  }

  /** Ends the full state, with hysteresis so that it does not flap around the reserve. */
  resumeIfFreed(): void {
    if (!this.isFull || this.bytes < this.reserveBytes * RESUME_RESERVE_FACTOR) return
    this.isFull = false
    this.log.info('the disk has space again: accepting writes', { freeBytes: this.bytes })
  }
}
