// One producer per lane, each with a few records in flight. Producers are paused rather than
// recreated, so idempotent sequence numbers continue across rounds.

import { EastGuard, type Producer } from '../../../../src/index.ts'
import { SERVICE } from '../../../support/deployment.ts'
import { pause } from '../../../support/time.ts'
import { makeValue } from '../records.ts'
import type { Gaps } from './ack-gaps.ts'
import type { Lane } from './partition-oracle.ts'

const IN_FLIGHT = 4
const THINK_MS = 4
/** Of a brief run, which others have to share their processors with. */
const THINK_BRIEF_MS = 25
/** Longer than any fault: a record that is not stored by then was forgotten. */
const DELIVERY_MS = 150_000

export class Writers {
  /** By topic, the record that was acknowledged last at acks=all. */
  readonly last: Map<string, { readonly sentMs: number; readonly tookMs: number }> = new Map()
  private readonly client: EastGuard
  private readonly lanes: readonly Lane[]
  private readonly producers: readonly Producer[]
  private readonly seed: number
  private readonly gaps: Gaps
  private readonly thinkMs: number
  private working: Promise<unknown> = Promise.resolve()
  private closed = false
  private stopped = true

  constructor(
    seeds: readonly string[],
    lanes: readonly Lane[],
    seed: number,
    gaps: Gaps,
    brief: boolean,
  ) {
    this.client = new EastGuard({ ...SERVICE, seeds })
    this.lanes = lanes
    this.seed = seed
    this.gaps = gaps
    this.thinkMs = brief ? THINK_BRIEF_MS : THINK_MS
    this.producers = lanes.map(({ firm }) =>
      this.client.producer({
        acks: firm ? 'all' : '1',
        idempotent: firm,
        deliveryTimeoutMs: DELIVERY_MS,
      }),
    )
  }

  begin(): void {
    this.stopped = false
    const loops = this.lanes.flatMap((lane, i) =>
      Array.from({ length: IN_FLIGHT }, () => this.loop(lane, this.producers[i] as Producer)),
    )
    this.working = Promise.all(loops)
  }

  /** Resolves when all that was sent has settled. */
  async rest(): Promise<void> {
    this.stopped = true
    await this.working
  }

  async close(): Promise<void> {
    this.stopped = true
    this.closed = true
    await this.client.close()
    await this.working
  }

  private async loop(lane: Lane, producer: Producer): Promise<void> {
    const { topic, partition } = lane
    while (!this.stopped) {
      const number = lane.send()
      const value = makeValue(this.seed, lane.producer, number)
      const sentMs = performance.now()
      try {
        const { offset } = await producer.send({ topic, partition, value })
        lane.acknowledge(number, offset)
        if (lane.firm) {
          this.gaps.acknowledged(topic)
          this.last.set(topic, { sentMs, tookMs: performance.now() - sentMs })
        }
      } catch (error) {
        if (!this.closed) lane.failed(number, error)
        return
      }
      await pause(this.thinkMs)
    }
  }
}
