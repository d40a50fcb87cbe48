// Writes seal records for segments that the metadata has sealed. The roll is already committed, so
// a failed write, for example on a full disk, is retried with back-off.

import type { Scope } from '../../base/scope.ts'
import { keyText, type SegmentKey } from '../../model/segment/key.ts'
import type { Log } from '../../ports/log.ts'
import type { SegmentLog } from '../../storage/types.ts'
import { SEAL_RETRY_MS_MAX, SEAL_RETRY_MS_MIN } from './timings.ts'

/**
 * True if an operator forced the end below the local high watermark. Such a copy must not be
 * served, because its last records no longer belong to the range.
 */
export function isPastForcedEnd(segment: SegmentLog, end: number): boolean {
  return !segment.sealed && segment.highWatermark > end
}

export class SegmentSealer {
  private readonly log: Log
  private readonly scope: Scope
  private readonly running = new Set<string>()
  /** The segments whose seal has failed and will be tried again. */
  private readonly waiting = new Set<string>()
  /** Called when a seal is written, or is skipped because the copy is missing or unusable. */
  onSealed: (key: SegmentKey) => void = () => {}

  constructor(scope: Scope, log: Log) {
    this.scope = scope
    this.log = log
    scope.onStop(() => this.waiting.clear())
  }

  /** True while a seal is being written or waits for a retry. */
  has(key: SegmentKey): boolean {
    const text = keyText(key)
    return this.running.has(text) || this.waiting.has(text)
  }

  /** `segment` is undefined if this broker has no copy. */
  seal(
    key: SegmentKey,
    segment: SegmentLog | undefined,
    end: number,
    retryMs: number = SEAL_RETRY_MS_MIN,
  ): void {
    if (segment === undefined || segment.sealed || segment.damage !== undefined) {
      this.onSealed(key)
      return
    }
    if (isPastForcedEnd(segment, end)) {
      const { highWatermark } = segment
      const what =
        'an operator forced a segment end below the local high watermark; replacing the local copy'
      this.log.error(what, { ...key, end, highWatermark })
      this.onSealed(key)
      return
    }
    const text = keyText(key)
    const work = segment.seal(end).then(
      () => {
        this.running.delete(text)
        this.onSealed(key)
      },
      (error: unknown) => {
        this.running.delete(text)
        if (segment.damage !== undefined) return this.onSealed(key)
        // A fatal disk error stops the broker, so any error may be retried here.
        this.log.error('a segment could not be sealed', { ...key, err: error })
        this.scheduleRetry(text, retryMs, () =>
          this.seal(key, segment, end, Math.min(SEAL_RETRY_MS_MAX, 2 * retryMs)),
        )
      },
    )
    this.running.add(text)
    void this.scope.track(work)
  }

  private scheduleRetry(text: string, ms: number, seal: () => void): void {
    if (this.scope.stopped) return
    this.scope.after(ms, () => {
      this.waiting.delete(text)
      seal()
    })
    this.waiting.add(text)
  }
}
