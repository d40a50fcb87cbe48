// Event gate of a process. Every timer, network event and disk completion passes through it, so the
// process can be paused or killed in one place.
//
//   open ──hold──> held ──release──> draining ──empty──> open         (SIGSTOP, SIGCONT)
//     any ──close──> closed: nothing enters any more                   (the process is gone)
//
// Events queue while the gate is held or draining, and are then delivered in order, one per turn. A
// real event loop may run timers before reading sockets; `timersFirst` models that.

import type { SimClock } from './clock.ts'

type Kind = 'timer' | 'event'

interface Waiting {
  readonly kind: Kind
  readonly run: () => void
}

export class Gate {
  private readonly clock: SimClock
  private state: 'open' | 'held' | 'draining' | 'closed' = 'open'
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

  pass(run: () => void, kind: Kind = 'event'): void {
    if (this.state === 'open') run()
    else if (this.state !== 'closed') this.waiting.push({ kind, run })
  }

  hold(): void {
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
