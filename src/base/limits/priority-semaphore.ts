// A semaphore with two priorities, FIFO within each. Keeps one kind of work from exhausting a
// shared resource, such as the IO thread pool.

type Priority = 'urgent' | 'calm'

export class PrioritySemaphore {
  private readonly permits: number
  private running = 0
  private readonly waiting: Readonly<Record<Priority, (() => void)[]>> = { urgent: [], calm: [] }

  constructor(permits: number) {
    this.permits = permits
  }

  /** Low-priority work starts only when no urgent work is waiting. Callers bound the queue. */
  async run<T>(work: () => Promise<T>, priority: Priority = 'urgent'): Promise<T> {
    if (this.running < this.permits) this.running++
    else await new Promise<void>((resolve) => this.waiting[priority].push(resolve))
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
