// Puts the matches of a search in the order of time, in bounded memory.
//
// Producers set timestamps, so a partition's last record may be its oldest, and nothing can be returned
// before everything has been read once. That first round keeps the matches that sort first, and an
// index of all. If they did not all fit, each further round reads again only the blocks that hold the
// next ones. With timestamps that roughly follow the offsets, a match is read about twice, and
// more often with hundreds of partitions.

import { FirstRecords } from './first-records.ts'
import { MatchIndex, type Spans } from './match-index.ts'
import type { Compare, Place } from './place.ts'

export interface MatchSource<R extends Place> {
  /** The matches in `spans`, or all of them. Those of a partition come in offset order. */
  read(spans: Spans | undefined): AsyncIterable<readonly R[]>
  /** The memory of a record that is kept. */
  sizeOf(record: R): number
  /** The record without the rest of its batch, which would otherwise stay in memory. */
  detach(record: R): R
}

export interface TimeOrder {
  readonly compare: Compare
  /** Of the records in memory. It can be exceeded by half, and by one record. */
  readonly bytesMax: number
  readonly limit?: number | undefined
  /** Only the matches that sort after this one. */
  readonly after?: Place | undefined
}

export interface Found<R> {
  /** The next results. Empty while a round is being read. */
  readonly records: readonly R[]
  /** The matches seen so far, including those beyond `limit`. */
  readonly matched: number
}

export async function* inTimeOrder<R extends Place>(
  source: MatchSource<R>,
  { compare, bytesMax, limit = Infinity, after: start }: TimeOrder,
): AsyncGenerator<Found<R>> {
  // A round also keeps the matches of the blocks that reach beyond its end.
  const index = new MatchIndex(compare, bytesMax / 2)
  let [after, left, matched] = [start, limit, 0]
  let round: { reads: readonly (Spans | undefined)[]; last?: Place } | undefined = {
    reads: [undefined],
  }
  while (round !== undefined) {
    const first: FirstRecords<R> = new FirstRecords(
      compare,
      { records: left, bytes: bytesMax },
      round.last,
    )
    for (const spans of round.reads) {
      for await (const records of source.read(spans)) {
        for (const record of records) {
          if (after !== undefined && compare(record, after) <= 0) continue
          const bytes = source.sizeOf(record)
          index.add(record, bytes)
          if (first.accepts(record)) first.add(source.detach(record), bytes)
          if (spans === undefined) matched++
        }
        yield { records: [], matched }
      }
      index.endRead()
    }
    const records = first.sorted()
    after = records.at(-1) ?? after
    left -= records.length
    yield { records, matched }
    round = left > 0 ? index.takeRound(after) : undefined
  }
}
