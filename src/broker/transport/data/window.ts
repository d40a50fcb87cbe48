// How much large flows may have under way, so that the link is busy and yet little waits before it: what a connection has
// taken cannot be overtaken, and an operating system takes megabytes.
//
//   turn │ mark │ turn │ mark │ ──>          window = rate × (GAIN round trips + half of what a silence is longer than one)
//                  <── receipt
//
//   rate         the best of late: bytes that were under way with marks, over the time until their receipts
//   round trip   of a turn that travels alone, for which the link is let run empty now and then
//
// That is the model of BBR (Cardwell and others, 2016), but receipts come from an event loop, which pauses. With the least round
// trip ever seen the link would idle in every pause. So the window also covers part of the longest silence between receipts,
// which fades.
//
// There is no timer: the window is shut only while a receipt is owed, and a connection brings that or breaks.

/** Above 1, or a higher rate would never be found. What is above 1 waits before the link. */
const GAIN = 1.25
/** Below 1: on real TCP silences grow with the queue, and a window that covers all of one brings about the next. */
const SILENCE_SHARE = 1 / 2
/** Of a silence, per millisecond. */
const FADING = 1 / 8
/** Beyond it there is no window: one grows by round trips, and would take as long as a follower may. */
const ROUND_TRIP_MS_MAX = 50
/** Beyond it the link is not even let run empty to be measured: a flow that is held back looks like a silent follower. */
const HELD_MS_MAX = 250
/** A round trip is trusted for the longer of these. Measuring it idles the link for two. */
const TRUSTED_MS = 1000
const TRUSTED_ROUND_TRIPS = 64
/** One that is much longer than the last may have met a pause or a queue. */
const DOUBTED_ROUND_TRIPS = 16
/** Of earlier marks in a rate. Receipts come in bunches, and one alone shows more than the link carries. */
const KEPT = 7 / 8
/** Between two marks, at least. */
const MARK_BYTES = 4096
/** Without a receipt. */
const MARKS_MAX = 4096
const TURNS_PER_WINDOW = 8

interface Mark {
  readonly bytes: number
  readonly underWayBytes: number
  readonly atMs: number
  /** In which those under way were sent. They have arrived no faster, however late their receipts are read. */
  readonly sendingMs: number
  readonly measures: boolean
}

/** Of one connection. */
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
  /** Bytes per millisecond, since the round trip was last measured and in the period before. */
  private rate = 0
  private rateBefore = 0

  /** Small turns fill a small window more exactly; and a long one would count as part of a round trip that is measured anew. */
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
    if (oldest.measures) return this.bytes === Number.POSITIVE_INFINITY
    const underWayBytes = this.sentBytes - this.receiptedBytes
    // A link that was let run empty is filled in two steps: a whole window at once would wait before it.
    const refillBytes = this.bytes / 2 + this.receiptedBytes - this.measuredAtBytes
    return nowMs < this.trustedUntilMs && underWayBytes < Math.min(this.bytes, refillBytes)
  }

  /** What the mark behind these bytes says, if one is due. */
  sent(bytes: number, nowMs: number): number | undefined {
    this.sentBytes += bytes
    if (this.sentBytes - this.markedBytes < MARK_BYTES) return undefined
    if (this.marks.length === MARKS_MAX) return undefined
    this.markedBytes = this.sentBytes
    this.marks.push({
      bytes: this.sentBytes,
      underWayBytes: this.sentBytes - this.receiptedBytes,
      atMs: nowMs,
      sendingMs: nowMs - (this.marks[0]?.atMs ?? nowMs),
      measures: this.marks.length === 0 && nowMs >= this.trustedUntilMs,
    })
    return this.sentBytes
  }

  /** For all marks up to that which said `bytes`. */
  receipted(bytes: number, nowMs: number): void {
    const { marks } = this
    for (let mark = marks[0]; mark !== undefined && mark.bytes <= bytes; mark = marks[0]) {
      marks.shift()
      const tookMs = nowMs - mark.atMs
      const sinceMs = nowMs - this.receiptAtMs
      this.silenceMs = Math.max(this.silenceMs - FADING * sinceMs, Math.min(tookMs, sinceMs))
      this.receiptAtMs = nowMs
      this.receiptedBytes = mark.bytes
      if (mark.measures) this.measured(tookMs, nowMs)
      this.recentBytes = KEPT * this.recentBytes + mark.underWayBytes
      this.recentMs = KEPT * this.recentMs + Math.max(tookMs, mark.sendingMs)
      if (tookMs > 0) this.rate = Math.max(this.rate, this.recentBytes / this.recentMs)
    }
  }

  private measured(roundTripMs: number, nowMs: number): void {
    this.rateBefore = this.rate
    this.rate = 0
    const trustedMs =
      roundTripMs > GAIN * this.roundTripMs
        ? DOUBTED_ROUND_TRIPS * roundTripMs
        : Math.max(TRUSTED_MS, TRUSTED_ROUND_TRIPS * roundTripMs)
    this.trustedUntilMs = nowMs + trustedMs
    this.roundTripMs = roundTripMs
    this.measuredAtBytes = this.receiptedBytes
  }
}
