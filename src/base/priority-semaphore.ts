// A semaphore with two priorities, FIFO within each. Keeps one kind of work from exhausting a
// shared resource, such as the IO thread pool.

type Urgency = 'urgent' | 'calm'

export class PrioritySemaphore {
  private readonly most: number
  private running = 0
  private readonly waiting: Readonly<Record<Urgency, (() => void)[]>> = { urgent: [], calm: [] }

  constructor(most: number) {
    this.most = most
  }

  /** Low-priority work starts only when no urgent work is waiting. Callers bound the queue. */
  async run<T>(work: () => Promise<T>, how: Urgency = 'urgent'): Promise<T> {
    if (this.running < this.most) this.running++
    else await new Promise<void>((resolve) => this.waiting[how].push(resolve))
    try {
      return await work()
    } finally {
      const next = this.waiting.urgent.shift() ?? this.waiting.calm.shift()
      // Pass the permit directly to the next waiter, so that a new caller cannot jump the queue.
      if (next === undefined) this.running--
      else next()
    }
  }
}
