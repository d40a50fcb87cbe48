// Measures CPU starvation: time that processes were runnable but not scheduled. Latency bounds are
// extended by this time so that a busy machine does not fail the test.
//
// Sampled every SAMPLE_MS and summed over the brokers and this process, because a request passes
// through several of them.
//
// Only Linux reports this time. On other systems the bounds are not extended.

import { readFileSync } from 'node:fs'

const SAMPLE_MS = 100
/** Covers one round and its pauses. Older samples are not needed. */
const SAMPLES_MAX = 3000

interface Sample {
  readonly atMs: number
  readonly starvedMs: number
}

export class Waits {
  private readonly samples: Sample[] = []
  private readonly last = new Map<number, number>()
  private readonly pids: () => readonly (number | undefined)[]
  private readonly timer: NodeJS.Timeout
  private sumMs = 0

  /** Looks until it is stopped. */
  constructor(pids: () => readonly (number | undefined)[]) {
    this.pids = pids
    this.look()
    this.timer = setInterval(() => this.look(), SAMPLE_MS)
  }

  stop(): void {
    clearInterval(this.timer)
  }

  /** Times are from performance.now(). A partly covered sample interval counts in full. */
  between(fromMs: number, toMs: number): number {
    this.look()
    const before = this.samples.findLast(({ atMs }) => atMs <= fromMs) ?? this.samples[0]
    const after = this.samples.find(({ atMs }) => atMs >= toMs) ?? this.samples.at(-1)
    return (after?.starvedMs ?? 0) - (before?.starvedMs ?? 0)
  }

  private look(): void {
    for (const pid of [...this.pids(), process.pid]) {
      if (pid === undefined) continue
      const now = starvedMs(pid)
      // Ignore the wait time that a process accumulated before its first sample.
      if (now !== undefined) this.sumMs += now - (this.last.get(pid) ?? now)
      if (now !== undefined) this.last.set(pid, now)
    }
    this.samples.push({ atMs: performance.now(), starvedMs: this.sumMs })
    if (this.samples.length > SAMPLES_MAX) this.samples.splice(0, SAMPLES_MAX / 2)
  }
}

function starvedMs(pid: number): number | undefined {
  try {
    return Number(readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')[1]) / 1e6
  } catch {
    return undefined
  }
}
