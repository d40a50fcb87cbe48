// Resolves `consume --last` and `--until` to offsets. It reads the records near both ends, because
// an offset may hold a transaction marker, an aborted record or nothing.

import type { ConsumerOptions, ConsumerRecord, IsolationLevel, OffsetAt } from '../../client/api.ts'
import { stopsEarly } from '../../client/consumer/end-offsets.ts'
import { LastRecords, type OffsetSpan } from '../../model/last-records.ts'
import type { CommandContext } from '../context.ts'
import { parseTimestamp } from './timestamp.ts'

export interface WindowOptions {
  readonly partition?: number
  readonly last?: number
  readonly until?: string
}

type Offsets = Map<number, number>

/** `reading` has the options of the command's consumer. Returns those to change. */
export async function resolveWindow(
  context: CommandContext,
  reading: ConsumerOptions,
  { partition, last, until }: WindowOptions,
): Promise<Pick<ConsumerOptions, 'from' | 'endOffsets'>> {
  const search = new WindowSearch(context, reading, partition)
  if (until === undefined)
    return last === undefined ? {} : await search.startOfLast(last, await search.ends())
  const { timestampMs, warning } = parseTimestamp(until.replace(/^@/, ''), Date.now())
  if (warning !== undefined) context.out.warn(warning)
  const ends = await search.endsAt(timestampMs)
  const start = last === undefined ? {} : await search.startOfLast(last, ends)
  return { ...start, endOffsets: Object.fromEntries(ends) }
}

class WindowSearch {
  private readonly context: CommandContext
  private readonly reading: ConsumerOptions
  private readonly partition: number | undefined

  constructor(context: CommandContext, reading: ConsumerOptions, partition: number | undefined) {
    this.context = context
    this.reading = reading
    this.partition = partition
  }

  /** Where the command's consumer will stop, or begin to wait for new records. */
  ends(): Promise<Offsets> {
    const { stopAtEnd, onOpenTransaction } = this.reading
    const waits = stopAtEnd === true && onOpenTransaction !== 'stop'
    return waits ? this.highWatermarks() : this.offsetsAt('latest')
  }

  /** By partition, the first record at or after this time, or else the end. */
  async endsAt(timestampMs: number): Promise<Offsets> {
    const [ends, stable, all] = await Promise.all([
      this.offsetsAt({ timestampMs }),
      this.offsetsAt('latest'),
      this.highWatermarks(),
    ])
    const limits = this.reading.onOpenTransaction === 'stop' ? stable : all
    const found = new Set<number>()
    // A broker's answer is only a lower bound: it can be an aborted record or an open transaction.
    for (let length = 1; ; length *= 16) {
      const spans = new Map<number, OffsetSpan>()
      for (const [partition, from] of ends) {
        // Wait for an open transaction only if the record is not before it.
        const limit = (from < (stable.get(partition) ?? 0) ? stable : limits).get(partition) ?? 0
        if (found.has(partition) || from >= limit) continue
        const to = Math.min(from + length, limit)
        spans.set(partition, { from, to })
        ends.set(partition, to)
      }
      if (spans.size === 0) break
      await this.read(spans, ({ partition, offset, timestamp }) => {
        if (timestamp < timestampMs || found.has(partition)) return
        found.add(partition)
        ends.set(partition, offset)
      })
    }
    const held = [...ends].find(([p, end]) => !found.has(p) && end < (all.get(p) ?? 0))
    if (held !== undefined) this.context.out.warn(stopsEarly(this.reading.topic, held[0], held[1]))
    return ends
  }

  async startOfLast(count: number, ends: Offsets): Promise<Pick<ConsumerOptions, 'from'>> {
    const starts = await this.offsetsAt('earliest')
    const searches = new Map(
      [...ends].map(([p, end]) => [p, new LastRecords(starts.get(p) ?? 0, end, count)]),
    )
    for (;;) {
      const spans = new Map<number, OffsetSpan>()
      for (const [partition, { span }] of searches)
        if (span !== undefined) spans.set(partition, span)
      if (spans.size === 0) break
      await this.read(spans, ({ partition, offset }) =>
        searches.get(partition)?.add(offset, offset + 1),
      )
      for (const search of searches.values()) search.finishSpan()
    }
    const offsets: Record<number, number> = {}
    for (const [p, { start }] of searches) if (start > (starts.get(p) ?? 0)) offsets[p] = start
    return { from: { offsets, otherwise: 'earliest' } }
  }

  private async read(
    spans: ReadonlyMap<number, OffsetSpan>,
    onRecord: (record: ConsumerRecord) => void,
  ): Promise<void> {
    await using consumer = this.context.client.consumer({
      ...this.reading,
      partitions: [...spans.keys()],
      from: { offsets: Object.fromEntries([...spans].map(([p, { from }]) => [p, from])) },
      stopAtEnd: true,
      endOffsets: Object.fromEntries([...spans].map(([p, { to }]) => [p, to])),
      onOffsetOutOfRange: 'earliest',
      // The command's own read reports them.
      onUnreadable: () => {},
    })
    for await (const { records } of consumer.batches())
      for (const record of records) onRecord(record)
  }

  private highWatermarks(): Promise<Offsets> {
    return this.offsetsAt('latest', 'read-uncommitted')
  }

  private async offsetsAt(
    at: OffsetAt,
    isolation: IsolationLevel = this.reading.isolation ?? 'read-committed',
  ): Promise<Offsets> {
    const { context, partition } = this
    const options = {
      ...context.call,
      isolation,
      ...(partition !== undefined && { partitions: [partition] }),
    }
    const found = await context.client.admin().listOffsets(this.reading.topic, at, options)
    return new Map(found.map((entry) => [entry.partition, entry.offset]))
  }
}
