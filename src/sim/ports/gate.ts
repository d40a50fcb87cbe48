// Event gate of a process. Every timer, network event and disk completion passes through it, so the
// process can be paused or killed in one place.
//
//   open ──hold──> held ──release──> draining ──empty──> open         (SIGSTOP, SIGCONT)
//     any ──close──> closed: nothing enters any more                   (the process is gone)
//
// Events queue while the gate is held or draining, and are then delivered in order, one per turn. A
// real event loop may run timers before reading sockets; `timersFirst` models that.
// A hold stops either the whole process or only its event loop, as a long garbage collection does.

import type { SimClock } from './clock.ts'

export type Stall = 'process' | 'event-loop'

type Kind = 'timer' | 'event'

interface Waiting {
  readonly kind: Kind
  readonly run: () => void
}

export class Gate {
  private readonly clock: SimClock
  private state: 'open' | 'held' | 'draining' | 'closed' = 'open'
  private stall: Stall = 'process'
  private waiting: Waiting[] = []

  constructor(clock: SimClock) {
    this.clock = clock
  }

  get closed(): boolean {
    return this.state === 'closed'
  }

  /** Whether new events are queued. */
  get held(): boolean {
    return this.state === 'held' || this.state === 'draining'
  }

  /** Whether the threads beside the event loop run. */
  get threadsRun(): boolean {
    return this.state === 'held' ? this.stall === 'event-loop' : this.state !== 'closed'
  }

  pass(run: () => void, kind: Kind = 'event'): void {
    if (this.state === 'open') run()
    else if (this.state !== 'closed') this.waiting.push({ kind, run })
  }

  hold(stall: Stall = 'process'): void {
    this.stall = stall
    if (this.state !== 'closed') this.state = 'held'
  }

  release({ timersFirst = false }: { readonly timersFirst?: boolean } = {}): void {
    if (this.state !== 'held') return
    this.state = 'draining'
    if (timersFirst) {
      const timers = this.waiting.filter(({ kind }) => kind === 'timer')
      this.waiting = [...timers, ...this.waiting.filter(({ kind }) => kind !== 'timer')]
    }
    this.drain()
  }

  close(): void {
    this.state = 'closed'
    this.waiting = []
  }

  private drain(): void {
    this.clock.nextTurn(() => {
      if (this.state !== 'draining') return
      const first = this.waiting.shift()
      if (first === undefined) {
        this.state = 'open'
        return
      }
      this.drain()
      first.run()
    })
  }
}
