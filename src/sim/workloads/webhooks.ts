// Senders race to deliver the same events with deduplication ids, crash, and start again from an
// earlier event, while the topic splits and merges. Their history must match the log at the end.
//
// Three seeds in four have a strict topic. There, events with different keys share their ids, and
// some sends repeat an event with another value.

import { fromUtf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { type Prng, prng } from '../../base/prng.ts'
import { sleep } from '../../base/timing.ts'
import type { Client, RecordPlace } from '../../client/api.ts'
import type { SimProcess } from '../process.ts'
import { connectClient, rejectionOf, retry } from './client.ts'
import { Resizer } from './topics/resizer.ts'
import type { CombinedContext, Workload } from './workload.ts'

const TOPIC = 'webhooks'
const SENDERS = 3
const ROUND_MS = 400
const EVENTS_PER_ROUND = 3
/** More than the partitions, so that some share one. The first is null. */
const KEYS = 7
const RESIZE_MS_MAX = 12_000

/** Its index in the history is the record's first header. */
interface Send {
  readonly sender: SimProcess
  /** Undefined for a record without an id, which shares a batch with the others. */
  readonly event: number | undefined
  readonly value: string
  outcome: RecordPlace | 'conflict' | 'refused' | 'unknown'
}

export class Webhooks implements Workload {
  private readonly context: CombinedContext
  private readonly client: Client
  private readonly rng: Prng
  private readonly isStrict: boolean
  private readonly sends: Send[] = []
  private readonly senders = new Map<number, { process: SimProcess; ended: Promise<void> }>()
  private events = EVENTS_PER_ROUND
  private isStopped = false

  constructor(context: CombinedContext, client: Client) {
    this.context = context
    this.client = client
    this.rng = prng(context.plan.seed * 7919 + 781)
    this.isStrict = context.plan.seed % 4 !== 0
  }

  async prepare(): Promise<void> {
    const policy = { partitions: 4, maxRanges: 3, segmentMs: 5000, deduplicationWindowMs: 600_000 }
    const mode = { deduplicationMode: this.isStrict ? 'strict' : 'id' } as const
    const options = { policy: { ...policy, ...mode }, ifNotExists: true }
    await retry(this.context, () => this.client.admin().createTopic(TOPIC, options))
  }

  start(): void {
    const resizer = new Resizer(this.context, this.client.admin())
    void resizer.repeat([TOPIC], this.rng, RESIZE_MS_MAX, () => this.isStopped)
    void this.supervise()
  }

  async stop(): Promise<void> {
    const { context } = this
    this.isStopped = true
    await Promise.all([...this.senders.values()].map(({ ended }) => ended))
    const log = await retry(context, () => this.readLog())
    const wrong = this.wrongRecord(log) ?? this.wrongAnswer(log) ?? this.wrongConflict(log)
    if (wrong !== undefined) context.violation(wrong)
  }

  private async supervise(): Promise<void> {
    const { context, senders } = this
    for (; !this.isStopped; await context.sleep(ROUND_MS)) {
      this.events += EVENTS_PER_ROUND
      const slot = this.rng.below(SENDERS)
      if (senders.has(slot) && this.rng.below(10) > 0) continue
      if (senders.has(slot)) context.count('sender crashes')
      senders.get(slot)?.process.kill()
      const process = context.cluster.clientProcess(`sender-${slot}`)
      senders.set(slot, { process, ended: this.deliver(process, `sender-${slot}`) })
    }
  }

  private async deliver(sender: SimProcess, host: string): Promise<void> {
    const { context, rng } = this
    const client = connectClient(context, host, sender.ports)
    const producer = client.producer({ acks: 'all', maxBatchRecords: 2 + rng.below(20) })
    const send = (event: number | undefined): void => {
      const value = rng.below(10) === 0 ? 'altered' : 'original'
      const entry: Send = { sender, event, value, outcome: 'unknown' }
      const index = String(this.sends.push(entry) - 1)
      const identity = event === undefined ? {} : this.identityOf(event)
      producer.send({ topic: TOPIC, value, headers: { index }, ...identity }).then(
        (place) => {
          entry.outcome = place
          context.count(place.duplicate ? 'duplicate ids' : 'webhooks stored')
        },
        (error: unknown) => {
          context.trace(`send ${index} failed: ${String(error)}`)
          if (!rejectionOf(error).maybeStored) entry.outcome = 'refused'
          if (!(error instanceof EastGuardError) || error.code !== 'DEDUPLICATION_CONFLICT') return
          entry.outcome = 'conflict'
          context.count('conflicting ids')
        },
      )
    }
    for (let next = Math.max(0, this.events - 20); !this.isStopped; ) {
      while (next < this.events) {
        send(next++)
        if (rng.below(3) === 0) send([undefined, next - 1, rng.below(next)][rng.below(3)])
      }
      // The senders start together with the supervisor's rounds, so that their requests race.
      await sleep(sender.ports.clock, ROUND_MS)
    }
    await client.close()
  }

  private identityOf(event: number): { key: string | null; deduplicationId: string } {
    const key = event % KEYS === 0 ? null : `key ${event % KEYS}`
    return { key, deduplicationId: String(this.isStrict ? Math.floor(event / KEYS) : event) }
  }

  /** The index of each stored send, by partition and offset, in the order of the offsets. */
  private async readLog(): Promise<Map<number, Map<number, number>>> {
    const log = new Map<number, Map<number, number>>()
    for await (const record of this.client.consumer({ topic: TOPIC, stopAtEnd: true })) {
      const stored = log.get(record.partition) ?? new Map<number, number>()
      log.set(
        record.partition,
        stored.set(record.offset, Number(fromUtf8(record.headers[0]?.value as Uint8Array))),
      )
    }
    return log
  }

  private wrongRecord(log: Map<number, Map<number, number>>): string | undefined {
    const events = new Set<number | undefined>()
    for (const stored of log.values()) {
      const latest = new Map<SimProcess, number>()
      for (const index of stored.values()) {
        const { sender, event, outcome } = this.sends[index] as Send
        if (outcome === 'refused' || outcome === 'conflict')
          return `send ${index} was refused, but is stored`
        if (event !== undefined && events.has(event)) return `event ${event} is stored twice`
        if (index <= (latest.get(sender) ?? -1)) return `send ${index} is repeated or out of order`
        events.add(event)
        latest.set(sender, index)
      }
    }
    return undefined
  }

  /** The event of a conflict is stored with another value. */
  private wrongConflict(log: Map<number, Map<number, number>>): string | undefined {
    const stored = [...log.values()].flatMap((indexes) =>
      [...indexes.values()].map((index) => this.sends[index] as Send),
    )
    const values = new Map(stored.map(({ event, value }) => [event, value]))
    for (const [index, { event, value, outcome }] of this.sends.entries()) {
      if (outcome !== 'conflict') continue
      if (!this.isStrict || event === undefined || (values.get(event) ?? value) === value)
        return `send ${index} conflicts with no stored record`
    }
    return undefined
  }

  /** Each acknowledged event is stored, whichever others have its id. */
  private wrongAnswer(log: Map<number, Map<number, number>>): string | undefined {
    for (const [index, { event, value, outcome }] of this.sends.entries()) {
      if (typeof outcome === 'string') continue
      const { partition, offset, duplicate } = outcome
      const stored = log.get(partition)?.get(offset) ?? -1
      const isRight = duplicate
        ? stored !== index &&
          event !== undefined &&
          this.sends[stored]?.event === event &&
          (!this.isStrict || this.sends[stored]?.value === value)
        : stored === index
      if (!isRight) return `send ${index} got ${JSON.stringify(outcome)}, where send ${stored} is`
    }
    return undefined
  }
}
