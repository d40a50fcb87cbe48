// Consumer workload: tails a topic or repeatedly reads it from the start, and reports every record
// to the RecordChecker.

import { type Prng, prng } from '../../../base/prng.ts'
import { sleep } from '../../../base/timing.ts'
import type { EastGuardClient } from '../../../client/client.ts'
import type { ReadPass, RecordChecker } from '../../checkers/records.ts'
import type { Watcher } from '../../machine.ts'
import { codeOf } from '../../workloads/client-error.ts'
import { CLIENT_TIMEOUT_MS, type ClientOptions, connect } from '../../workloads/client-settings.ts'
import type { ReaderPlan, TopicPlan } from './plan.ts'

const REST_MS_MAX = 20_000

/** Error codes that no injected fault justifies. */
const NEVER: ReadonlySet<string> = new Set([
  'OFFSET_OUT_OF_RANGE',
  'UNKNOWN_TOPIC',
  'UNKNOWN_PARTITION',
  'CORRUPT',
  'INTERNAL',
])

export interface ReaderOptions extends ClientOptions {
  readonly plan: ReaderPlan
  readonly topic: TopicPlan
  readonly seed: number
  readonly nowMs: () => number
  readonly checker: RecordChecker
  readonly watcher: Watcher
  /** Called synchronously when a record is delivered. */
  readonly onRead: (value: Uint8Array, topic: TopicPlan) => void
}

export class Reader {
  /** Numbers of read passes started and completed. */
  passes = 0
  complete = 0
  private readonly options: ReaderOptions
  private readonly rng: Prng
  private readonly client: EastGuardClient
  private readonly stop = new AbortController()
  /** Position of the tailing consumer, by partition. */
  private readonly reached = new Map<number, number>()

  constructor(options: ReaderOptions) {
    const { plan, seed } = options
    this.options = options
    this.rng = prng(seed)
    this.client = connect(plan.host, options, plan.near)
  }

  async work(untilMs: number): Promise<void> {
    const { ports, nowMs, plan } = this.options
    while (nowMs() < untilMs && !this.stop.signal.aborted) {
      if (plan.tail) await this.follow()
      else await this.pass(CLIENT_TIMEOUT_MS)
      await sleep(ports.clock, plan.tail ? 100 : this.rng.below(REST_MS_MAX))
    }
  }

  end(): void {
    this.stop.abort()
  }

  /** Whether a tailing consumer has reached every known offset. */
  get caughtUp(): boolean {
    const { plan, checker, topic } = this.options
    if (!plan.tail) return true
    return [...checker.ends(topic.name)].every(
      ([partition, end]) => (this.reached.get(partition) ?? 0) >= end,
    )
  }

  private async follow(): Promise<void> {
    const { checker, topic, plan, watcher } = this.options
    const reading = checker.beginRead(topic.name)
    this.reached.clear()
    this.passes++
    try {
      const consumer = this.client.consumer({
        topic: topic.name,
        unavailableTimeoutMs: Number.POSITIVE_INFINITY,
        signal: this.stop.signal,
      })
      for await (const { partition, offset, value } of consumer) {
        this.record(reading, partition, offset, value)
        this.reached.set(partition, offset + 1)
      }
    } catch (error) {
      const code = codeOf(error)
      if (code !== 'ABORTED') this.failed(code)
    }
    watcher.trace(`${plan.host}: no longer follows ${topic.name}`)
  }

  /** Reads the topic to its end. Resolves with an error code on failure. */
  async pass(timeoutMs: number): Promise<string | undefined> {
    const { checker, topic, plan, watcher } = this.options
    const reading = checker.beginRead(topic.name)
    this.passes++
    let count = 0
    try {
      const consumer = this.client.consumer({
        topic: topic.name,
        stopAtEnd: true,
        unavailableTimeoutMs: timeoutMs,
      })
      for await (const { partition, offset, value } of consumer) {
        this.record(reading, partition, offset, value)
        count++
      }
      reading.end()
      this.complete++
      watcher.trace(`${plan.host}: has read ${count} records of ${topic.name}`)
      return undefined
    } catch (error) {
      const code = codeOf(error)
      watcher.trace(`${plan.host}: reading ${topic.name} ended with ${code} after ${count}`)
      this.failed(code)
      return code
    }
  }

  private record(
    reading: ReadPass,
    partition: number,
    offset: number,
    value: Uint8Array | null,
  ): void {
    const bytes = value ?? new Uint8Array(0)
    reading.record(partition, offset, bytes)
    this.options.onRead(bytes, this.options.topic)
  }

  private failed(code: string): void {
    const { plan, topic, watcher } = this.options
    if (!NEVER.has(code)) watcher.trace(`${plan.host}: cannot read ${topic.name}: ${code}`)
    else watcher.violation(`${plan.host}: reading ${topic.name} ended with ${code}`)
  }
}
