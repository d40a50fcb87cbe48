// Congestion window for large flows. It keeps the link busy and the socket buffer short: the kernel
// accepts megabytes, and urgent messages cannot overtake them.
//
//   data │ mark │ data │ mark │ ──>      window = rate × (GAIN × RTT + max(0, silence - RTT) / 2)
//                  <── receipt
//
//   rate      recent maximum of bytes in flight at a mark / time until its receipt
//   RTT       round-trip time, probed periodically after draining the link
//   silence   decaying maximum of the gap between receipts
//
// This is the BBR model (Cardwell et al., 2016) plus the silence term, without which the link would
// idle whenever the peer's event loop pauses.
//
// No timer is needed: the window closes only while a receipt is outstanding, and the connection
// either delivers it or fails.

/** Must exceed 1 to discover higher rates. The excess queues at the bottleneck. */
const GAIN = 1.25
/** Must be below 1: receipt gaps grow with the TCP queue, which would feed back on itself. */
const SILENCE_SHARE = 1 / 2
/** Decay of the silence estimate, in ms per elapsed ms. */
const SILENCE_DECAY = 1 / 8
/** Above this RTT the window is unlimited: growing it could time out a follower. */
const ROUND_TRIP_MS_MAX = 50
/** Above this RTT probing stops too: a paused flow would look like an unresponsive follower. */
const HELD_MS_MAX = 250
/** An RTT sample is valid for the longer of these. A probe idles the link for two RTTs. */
const TRUSTED_MS = 1000
const TRUSTED_ROUND_TRIPS = 64
/** Shorter validity for an RTT sample that jumped, perhaps because of a pause or a queue. */
const OUTLIER_ROUND_TRIPS = 16
/** Smoothing factor for the rate. Receipts come in bursts, so single samples overestimate. */
const RATE_SMOOTHING = 7 / 8
/** Minimum bytes between two marks. */
const MARK_BYTES = 4096
/** Limit on unacknowledged marks. */
const MARKS_MAX = 4096
const TURNS_PER_WINDOW = 8

interface Mark {
  readonly bytes: number
  readonly inFlightBytes: number
  readonly atMs: number
  /** Time spent sending the bytes in flight; a lower bound on their delivery time. */
  readonly sendingMs: number
  readonly isProbe: boolean
}

export class SendWindow {
  private readonly marks: Mark[] = []
  private sentBytes = 0
  private markedBytes = 0
  private receiptedBytes = 0
  private receiptAtMs = 0
  private roundTripMs = 0
  private measuredAtBytes = 0
  private silenceMs = 0
  private trustedUntilMs = 0
  private recentBytes = 0
  private recentMs = 0
  /** Peak bytes per ms in the current and the previous RTT probe period. */
  private rate = 0
  private rateBefore = 0

  /** Bytes per scheduler turn. Small turns fit the window better and distort RTT probes less. */
  get turnBytes(): number {
    if (this.marks.length === 0 && this.receiptAtMs > this.trustedUntilMs) return 2 * MARK_BYTES
    return Math.max(2 * MARK_BYTES, Math.floor(this.bytes / TURNS_PER_WINDOW))
  }

  private get bytes(): number {
    const pauseMs = Math.max(0, this.silenceMs - this.roundTripMs)
    const ms = GAIN * this.roundTripMs + SILENCE_SHARE * pauseMs
    if (ms === 0 || Math.max(ms, this.silenceMs) > ROUND_TRIP_MS_MAX)
      return Number.POSITIVE_INFINITY
    return ms * Math.max(this.rate, this.rateBefore)
  }

  isOpen(nowMs: number): boolean {
    const oldest = this.marks[0]
    if (oldest === undefined) return true
    if (Math.max(this.roundTripMs, this.silenceMs) > HELD_MS_MAX) return true
    if (oldest.isProbe) return this.bytes === Number.POSITIVE_INFINITY
    const underWayBytes = this.sentBytes - this.receiptedBytes
    // Refill a drained link in two steps; a whole window at once would build a queue.
    const refillBytes = this.bytes / 2 + this.receiptedBytes - this.measuredAtBytes
    return nowMs < this.trustedUntilMs && underWayBytes < Math.min(this.bytes, refillBytes)
  }

  /** Records sent bytes. If a mark is due, returns the byte count it must carry. */
  onSent(bytes: number, nowMs: number): number | undefined {
    this.sentBytes += bytes
    if (this.sentBytes - this.markedBytes < MARK_BYTES) return undefined
    if (this.marks.length === MARKS_MAX) return undefined
    this.markedBytes = this.sentBytes
    this.marks.push({
      bytes: this.sentBytes,
      inFlightBytes: this.sentBytes - this.receiptedBytes,
      atMs: nowMs,
      sendingMs: nowMs - (this.marks[0]?.atMs ?? nowMs),
      isProbe: this.marks.length === 0 && nowMs >= this.trustedUntilMs,
    })
    return this.sentBytes
  }

  /** Acknowledges all marks up to `bytes`. */
  onReceipt(bytes: number, nowMs: number): void {
    const { marks } = this
    for (let mark = marks[0]; mark !== undefined && mark.bytes <= bytes; mark = marks[0]) {
      marks.shift()
      const tookMs = nowMs - mark.atMs
      const sinceMs = nowMs - this.receiptAtMs
      this.silenceMs = Math.max(this.silenceMs - SILENCE_DECAY * sinceMs, Math.min(tookMs, sinceMs))
      this.receiptAtMs = nowMs
      this.receiptedBytes = mark.bytes
      if (mark.isProbe) this.onRoundTripSample(tookMs, nowMs)
      this.recentBytes = RATE_SMOOTHING * this.recentBytes + mark.inFlightBytes
      this.recentMs = RATE_SMOOTHING * this.recentMs + Math.max(tookMs, mark.sendingMs)
      if (tookMs > 0) this.rate = Math.max(this.rate, this.recentBytes / this.recentMs)
    }
  }

  private onRoundTripSample(roundTripMs: number, nowMs: number): void {
    this.rateBefore = this.rate
    this.rate = 0
    const trustedMs =
      roundTripMs > GAIN * this.roundTripMs
        ? OUTLIER_ROUND_TRIPS * roundTripMs
        : Math.max(TRUSTED_MS, TRUSTED_ROUND_TRIPS * roundTripMs)
    this.trustedUntilMs = nowMs + trustedMs
    this.roundTripMs = roundTripMs
    this.measuredAtBytes = this.receiptedBytes
  }
}
