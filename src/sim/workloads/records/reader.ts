// Consumer workload: tails a topic or repeatedly reads it from the start, and reports every record
// to the RecordChecker.

import { EMPTY } from '../../../base/bytes.ts'
import type { Prng } from '../../../base/prng.ts'
import { prng } from '../../../base/prng.ts'
import type { Client } from '../../../client/api.ts'
import type { EastGuardClient } from '../../../client/client.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { RecordChecker } from '../../checkers/records.ts'
import type { Context } from '../../context.ts'
import { CLIENT_TIMEOUT_MS, codeOf, connectClient } from '../client.ts'

const REST_MS_MAX = 20_000

/** Error codes that no injected fault justifies. */
export const NEVER_FOR_READS: ReadonlySet<string> = new Set([
  'OFFSET_OUT_OF_RANGE',
  'UNKNOWN_TOPIC',
  'UNKNOWN_PARTITION',
  'CORRUPT',
  'INTERNAL',
])

export interface ReaderPlan {
  readonly host: string
  readonly topic: number
  /** Index of the preferred broker to read from. */
  readonly near: number
  /** True to tail the topic, false to reread it from the start repeatedly. */
  readonly tail: boolean
}

/** Reads `topic` to its end, and checks it as `log`. Resolves with the number of records. */
export async function readToEnd(
  client: Client,
  checker: RecordChecker,
  {
    topic,
    log = topic,
    timeoutMs,
    onRead,
  }: {
    readonly topic: string
    readonly log?: string
    readonly timeoutMs: number
    readonly onRead?: (value: Uint8Array) => void
  },
  /** False once the topic may have been replaced, which ends the read without a verdict. */
  isCurrent: () => boolean = () => true,
): Promise<number> {
  const reading = checker.beginRead(log)
  let count = 0
  const consumer = client.consumer({ topic, stopAtEnd: true, unavailableTimeoutMs: timeoutMs })
  for await (const { partition, offset, value } of consumer) {
    if (!isCurrent()) break
    reading.record(partition, offset, value ?? EMPTY)
    onRead?.(value ?? EMPTY)
    count++
  }
  if (isCurrent()) reading.end()
  return count
}

export interface ReaderOptions {
  readonly plan: ReaderPlan
  readonly topic: string
  readonly seed: number
  readonly checker: RecordChecker
  /** Called synchronously when a record is delivered. */
  readonly onRead: (value: Uint8Array) => void
}

export class Reader {
  /** The number of reads that were started. */
  passes = 0
  private readonly context: Context
  private readonly options: ReaderOptions
  private readonly rng: Prng
  private readonly client: EastGuardClient
  private readonly stop = new AbortController()
  /** Position of the tailing consumer, by partition. */
  private readonly reached = new Map<number, number>()

  constructor(context: Context, options: ReaderOptions) {
    const { plan, seed } = options
    this.context = context
    this.options = options
    this.rng = prng(seed)
    this.client = connectClient(context, plan.host, undefined, plan.near)
  }

  async work(untilMs: number): Promise<void> {
    const { context } = this
    const { plan } = this.options
    while (context.nowMs() < untilMs && !this.stop.signal.aborted) {
      if (plan.tail) await this.follow()
      else await this.pass(CLIENT_TIMEOUT_MS)
      await context.sleep(plan.tail ? 100 : this.rng.below(REST_MS_MAX))
    }
  }

  end(): void {
    this.stop.abort()
  }

  /** Whether a tailing consumer has reached every known offset. */
  get caughtUp(): boolean {
    const { plan, checker, topic } = this.options
    return !plan.tail || checker.hasReached(topic, this.reached)
  }

  private async follow(): Promise<void> {
    const { checker, topic, plan, onRead } = this.options
    const reading = checker.beginRead(topic)
    this.reached.clear()
    this.passes++
    try {
      const { signal } = this.stop
      const consumer = this.client.consumer({ topic, unavailableTimeoutMs: Infinity, signal })
      for await (const { partition, offset, value } of consumer) {
        reading.record(partition, offset, value ?? EMPTY)
        onRead(value ?? EMPTY)
        this.reached.set(partition, offset + 1)
      }
    } catch (error) {
      const code = codeOf(error)
      if (code !== 'ABORTED') this.onFailed(code)
    }
    this.context.trace(`${plan.host}: no longer follows ${topic}`)
  }

  /** Reads the topic to its end. Resolves with an error code on failure. */
  async pass(timeoutMs: number): Promise<string | undefined> {
    const { checker, topic, plan, onRead } = this.options
    this.passes++
    try {
      const count = await readToEnd(this.client, checker, { topic, timeoutMs, onRead })
      this.context.trace(`${plan.host}: has read ${count} records of ${topic}`)
      return undefined
    } catch (error) {
      const code = codeOf(error)
      this.onFailed(code)
      return code
    }
  }

  private onFailed(code: string): void {
    const { plan, topic } = this.options
    const what = `${plan.host}: reading ${topic} ended with ${code}`
    if (!NEVER_FOR_READS.has(code) && exempt('read-fails-under-faults')) this.context.trace(what)
    else this.context.violation(what)
  }
}
