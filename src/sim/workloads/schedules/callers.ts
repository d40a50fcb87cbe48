// Clients that schedule, replace and cancel records under shared ids, and keep declaring the same
// recurring schedules. Their calls overlap.

import { type Prng, prng } from '../../../base/prng.ts'
import type { Producer } from '../../../client/api.ts'
import type { Call, Request } from '../../checkers/schedule-history.ts'
import type { Context } from '../../context.ts'
import { oneOf } from '../../faults/random.ts'
import { connectClient, rejectionOf } from '../client.ts'
import { SCHEDULED_TOPIC, SCHEDULING_HOSTS } from '../plan.ts'

/** It ticks every second, and is never cancelled. */
export const STEADY_ID = 'steady'
/** It is also cancelled, and given another period. */
const CHANGING_ID = 'changing'
/** It ticks only in a leap of time, and then so rarely that compaction reaches its last tick. */
const RARE_ID = 'rare'
export const RECURRING_IDS: readonly string[] = [STEADY_ID, CHANGING_ID, RARE_ID]
export const FIRST_PARTITIONS = 4

const REST_MS_MAX = 700
/** The checker tries every order of an id's calls. */
const CALLS_PER_ID = 5
/** Due times are multiples of it, so that many are equal. */
const GRID_MS = 250
/** Some records wait through several leaps of time, and some until the end of the run. */
const DELAYS_MS_MAX = [50, 1000, 1000, 3000, 3000, 10_000, 40 * 60_000, 24 * 3_600_000]

export class Callers {
  readonly calls: Call[] = []
  private readonly context: Context
  private readonly timeMs: () => number
  private readonly rng: Prng
  /** By the number of an id, how many calls it has had. */
  private readonly uses: number[] = []
  private running: Promise<void>[] = []
  private isStopped = false

  constructor(context: Context, timeMs: () => number) {
    this.context = context
    this.timeMs = timeMs
    this.rng = prng(context.world.seed * 7919 + 790)
  }

  start(): void {
    this.running = SCHEDULING_HOSTS.map((host, client) => this.run(host, client))
  }

  /** Resolves when every call has ended. */
  async stop(): Promise<void> {
    this.isStopped = true
    await Promise.all(this.running)
  }

  private async run(host: string, client: number): Promise<void> {
    const { context, rng } = this
    const producer = connectClient(context, host).producer({
      deliveryTimeoutMs: oneOf(rng, [2000, 8000, 30_000]),
      codec: oneOf(rng, ['none', 'gzip']),
    })
    const calls = [this.call(producer, client, STEADY_ID, { kind: 'every', seconds: 1 })]
    for (; !this.isStopped; await context.sleep(rng.below(REST_MS_MAX)))
      for (let left = 1 + rng.below(3); left > 0; left--)
        calls.push(this.call(producer, client, ...this.draw()))
    await Promise.all(calls)
  }

  private draw(): [id: string, request: Request] {
    const { rng, uses } = this
    const choice = rng.below(20)
    if (choice < 1) return [RARE_ID, { kind: 'every', seconds: 1800 }]
    if (choice < 2) return [STEADY_ID, { kind: 'every', seconds: 1 }]
    if (choice < 3) {
      const seconds = oneOf(rng, [0, 1, 2, 2, 2])
      return [CHANGING_ID, seconds === 0 ? { kind: 'cancel' } : { kind: 'every', seconds }]
    }
    const earlier = uses.length - 1 - rng.below(oneOf(rng, [2, 20, 500]))
    const isReused = choice < 11 && (uses[earlier] ?? CALLS_PER_ID) < CALLS_PER_ID
    const id = isReused ? earlier : uses.length
    uses[id] = (uses[id] ?? 0) + 1
    if (rng.below(20) < (isReused ? 12 : 1)) return [`id-${id}`, { kind: 'cancel' }]
    const delayMs = rng.below(oneOf(rng, DELAYS_MS_MAX))
    const dueMs = GRID_MS * Math.floor((this.timeMs() + delayMs) / GRID_MS)
    return [`id-${id}`, rng.below(3) === 0 ? { kind: 'after', delayMs } : { kind: 'at', dueMs }]
  }

  private async call(
    producer: Producer,
    client: number,
    id: string,
    request: Request,
  ): Promise<void> {
    const { context, calls } = this
    const [index, startMs] = [calls.length, this.timeMs()]
    const call: Call = { index, client, id, request, startMs, endMs: Infinity, outcome: 'open' }
    calls.push(call)
    try {
      call.outcome = await this.send(producer, call)
      call.endMs = this.timeMs()
      context.count(`calls answered ${call.outcome}`)
    } catch (error) {
      context.trace(`call ${index} failed: ${String(error)}`)
      if (!rejectionOf(error).maybeStored) call.outcome = 'refused'
      context.count(`calls left ${call.outcome}`)
    }
  }

  private async send(producer: Producer, { index, id, request }: Call): Promise<Call['outcome']> {
    const { rng } = this
    if (request.kind === 'cancel') return await producer.cancel(SCHEDULED_TOPIC, id)
    await producer.schedule({
      topic: SCHEDULED_TOPIC,
      scheduleId: id,
      value: String(index),
      ...oneOf(rng, [{}, { key: `key-${index % 9}` }, { partition: index % FIRST_PARTITIONS }]),
      ...(request.kind === 'at' && { deliverAt: request.dueMs }),
      ...(request.kind === 'after' && { delayMs: request.delayMs }),
      ...(request.kind === 'every' && { cron: cronOf(request.seconds) }),
    })
    return 'stored'
  }
}

function cronOf(seconds: number): string {
  return seconds < 60 ? `*/${seconds} * * * * *` : `*/${seconds / 60} * * * *`
}
