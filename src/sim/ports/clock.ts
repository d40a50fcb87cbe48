// Virtual clock. The caller runs events in order of due time, then of scheduling. Promises must
// settle between events to keep runs deterministic. That needs the real event loop, so the caller
// supplies `settle` (usually setImmediate).
//
//   now ──────────┬────────┬──────────────────> time
//                 │ event  │ event, event      step() jumps to the first and runs it
//                 └ settle └ settle, settle    advance(ms) runs all that is due by then

import { assert } from '../../base/assert.ts'
import type { Clock, Timer } from '../../ports/clock.ts'

/** Where the wall clock stands when a simulation begins: 2026-01-01T00:00:00Z. */
const WALL_START_MS = 1_767_225_600_000
const SOON_MS = 10

class Event implements Timer {
  readonly due: number
  readonly order: number
  run: (() => void) | undefined

  constructor(due: number, order: number, run: () => void) {
    this.due = due
    this.order = order
    this.run = run
  }

  cancel(): void {
    this.run = undefined
  }
}

export class SimClock implements Clock {
  private now = 0
  private order = 0
  /**
   * Most events are due within milliseconds. A separate heap keeps them apart from long timeouts.
   */
  private readonly soon: Event[] = []
  private readonly later: Event[] = []
  private wallShiftMs = 0

  monotonic(): number {
    return this.now
  }

  wall(): number {
    return Math.floor(WALL_START_MS + this.now + this.wallShiftMs)
  }

  /** Shifts the wall clock without affecting monotonic time. */
  shiftWall(ms: number): void {
    this.wallShiftMs += ms
  }

  after(ms: number, run: () => void): Timer {
    const event = new Event(this.now + Math.max(0, ms), this.order++, run)
    push(ms < SOON_MS ? this.soon : this.later, event)
    return event
  }

  /** The heap that holds the next event. */
  private get heap(): Event[] {
    const { soon, later } = this
    if (soon.length === 0 || later.length === 0) return soon.length === 0 ? later : soon
    return before(soon[0] as Event, later[0] as Event) ? soon : later
  }

  nextTurn(run: () => void): void {
    this.after(0, run)
  }

  /** Jumps to the next event and runs it. False when there is none. */
  step(): boolean {
    for (;;) {
      const event = pop(this.heap)
      if (event === undefined) return false
      const { run } = event
      if (run === undefined) continue
      assert(event.due >= this.now, 'time never goes back')
      this.now = event.due
      run()
      return true
    }
  }

  /** Runs everything that is due within `ms`, and ends that much later. */
  async advance(ms: number, settle: () => Promise<void>): Promise<void> {
    const until = this.now + ms
    await settle()
    for (;;) {
      const first = this.heap[0]
      if (first === undefined || first.due > until) break
      if (first.run === undefined) pop(this.heap)
      else {
        this.step()
        await settle()
      }
    }
    this.now = until
  }

  /** Runs events until `done` returns true. Throws if the events run out first. */
  async runUntil(done: () => boolean, settle: () => Promise<void>): Promise<void> {
    await settle()
    while (!done()) {
      assert(this.step(), 'the simulation has come to a standstill')
      await settle()
    }
  }
}

function before(a: Event, b: Event): boolean {
  return a.due < b.due || (a.due === b.due && a.order < b.order)
}

/** A binary heap: the children of i are 2i+1 and 2i+2, and none comes before its parent. */
function push(heap: Event[], event: Event): void {
  let at = heap.length
  heap.push(event)
  while (at > 0) {
    const parentAt = (at - 1) >> 1
    const parent = heap[parentAt] as Event
    if (!before(event, parent)) break
    heap[at] = parent
    at = parentAt
  }
  heap[at] = event
}

function pop(heap: Event[]): Event | undefined {
  const first = heap[0]
  const last = heap.pop()
  if (first === undefined || last === undefined || first === last) return first
  let at = 0
  for (;;) {
    let childAt = 2 * at + 1
    const left = heap[childAt]
    if (left === undefined) break
    const right = heap[childAt + 1]
    if (right !== undefined && before(right, left)) childAt++
    const child = heap[childAt] as Event
    if (!before(child, last)) break
    heap[at] = child
    at = childAt
  }
  heap[at] = last
  return first
}
