// Producers that write to each topic's first partition and retry forever. They run on the switch
// and reach every host. An oracle per topic checks acknowledgements; the longest gap is measured.

import type { EastGuard } from '../../../../src/index.ts'
import { pause } from '../../../support/time.ts'
import { Oracle } from '../oracle.ts'
import { makeValue, readValue } from '../records.ts'

const PARTITION = 0
/** Longer than any fault, and its end, takes. */
const DELIVERY_MS = 120_000
const READ_MS = 30_000
/** Between two records while it is calm; otherwise there is no pause. */
export const THINK_MS = 100

export interface Gap {
  readonly fromMs: number
  readonly toMs: number
}

export function lengthOf({ fromMs, toMs }: Gap): number {
  return toMs - fromMs
}

/** The intervals into which the ascending `timesMs` divide a period. */
export function gapsIn(timesMs: readonly number[], fromMs: number, toMs: number): readonly Gap[] {
  const inside = timesMs.filter((ms) => ms > fromMs && ms < toMs)
  return [...inside, toMs].map((ms, i) => ({ fromMs: inside[i - 1] ?? fromMs, toMs: ms }))
}

export class TopicLoad {
  readonly topic: string
  readonly oracle: Oracle
  /** When each record was acknowledged. */
  readonly acknowledgedMs: number[] = []
  private readonly seed: number
  private readonly isCalm: () => boolean
  private readonly loops: Promise<void>[] = []
  private stopped = false

  /** `width` is both the number of producers and the records that each has in flight. */
  constructor(
    topic: string,
    seed: number,
    client: EastGuard,
    isCalm: () => boolean,
    width: number = 2,
  ) {
    this.oracle = new Oracle(width)
    this.isCalm = isCalm
    this.topic = topic
    this.seed = seed
    for (let i = 0; i < width; i++) {
      const producer = client.producer({ acks: 'all', deliveryTimeoutMs: DELIVERY_MS, lingerMs: 0 })
      for (let n = 0; n < width; n++) this.loops.push(this.loop(producer, i))
    }
  }

  private async loop(producer: ReturnType<EastGuard['producer']>, index: number): Promise<void> {
    const { oracle, seed, topic } = this
    while (!this.stopped) {
      const number = oracle.send(index)
      const value = makeValue(seed, index, number)
      try {
        const place = await producer.send({ topic, value, partition: PARTITION })
        if (place.offset >= 0) oracle.acknowledge(index, number, PARTITION, place.offset)
        this.acknowledgedMs.push(performance.now())
      } catch (error) {
        oracle.violations.push(`${topic} ${index}:${number} was not written: ${String(error)}`)
        this.stopped = true
      }
      if (this.isCalm()) await pause(THINK_MS)
    }
  }

  async stop(): Promise<void> {
    this.stopped = true
    await Promise.all(this.loops)
  }

  /** Between two acknowledgements; a gap that goes on counts until `toMs`. */
  longestGap(fromMs: number, toMs: number): Gap {
    const gaps = gapsIn(this.acknowledgedMs, fromMs, toMs)
    return gaps.reduce((longest, gap) => (lengthOf(gap) > lengthOf(longest) ? gap : longest))
  }

  /** All of it, from the start, by a client that may go to any broker. */
  async verify(client: EastGuard): Promise<void> {
    const { oracle, topic, seed } = this
    const acknowledged = oracle.acknowledgedEnds()
    oracle.beginAgain()
    const partitions = [PARTITION]
    const consumer = client.consumer({
      topic,
      partitions,
      stopAtEnd: true,
      unavailableTimeoutMs: READ_MS,
    })
    for await (const { partition, offset, value } of consumer) {
      oracle.read(partition, offset, readValue(seed, value ?? new Uint8Array(0)))
    }
    oracle.missing(acknowledged)
  }
}
