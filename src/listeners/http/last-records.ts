// The start of a read with `last`. Batch headers tell most offsets, so only the batches that
// compaction has thinned out are decoded.

import { runStepsYielding, type Steps } from '../../base/steps.ts'
import { RecordReader, recordsSection } from '../../model/batch/decode.ts'
import { batchCodec, recordCount } from '../../model/batch/header.ts'
import { LastRecords } from '../../model/last-records.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { isMarker } from '../../model/transaction/marker.ts'
import { fetchEntries, offsetAfterLoss, type ReadTopic } from './fetch-entries.ts'
import type { Positions } from './read-cursor.ts'
import type { Call } from './route.ts'

/** Limits on the work of one request. Beyond them, offsets count as records. */
const SCAN_BYTES_MAX = 64 * 1024 * 1024
const FETCHES_MAX = 1000

export async function startOfLast(
  call: Call,
  topic: ReadTopic,
  logStarts: readonly number[],
  ends: Positions,
  count: number,
): Promise<Positions> {
  const searches = new Map(
    Array.from(ends, ([p, end]) => [p, new LastRecords(logStarts[p] ?? 0, end, count)]),
  )
  const positions: Positions = new Map()
  for (const [partition, { span }] of searches)
    if (span !== undefined) positions.set(partition, span.from)
  let bytes = 0
  for (let i = 0; positions.size > 0 && bytes < SCAN_BYTES_MAX && i < FETCHES_MAX; i++) {
    const order = [...positions.keys()]
    const fetched = await fetchEntries(call, topic, positions, 0)
    for (const [index, result] of fetched.entries()) {
      const { error, entries } = result
      const partition = order[index] as number
      const search = searches.get(partition) as LastRecords
      const afterLoss = offsetAfterLoss(result)
      if (afterLoss !== undefined) advance(search, positions, partition, afterLoss)
      // The read itself reports the error, if it gets there.
      else if (error !== undefined) positions.delete(partition)
      for (const entry of entries) {
        if (bytes >= SCAN_BYTES_MAX) break
        bytes += await addRecords(call, entry, search, positions.get(partition) as number)
        if (!advance(search, positions, partition, entry.baseOffset + entry.recordCount)) break
      }
    }
    call.responseCharge.release()
    if (fetched.every((each) => each.entries.length === 0 && offsetAfterLoss(each) === undefined))
      break
  }
  return new Map(Array.from(searches, ([partition, { start }]) => [partition, start]))
}

/** Moves the search to `next`. Returns false if that has finished its span. */
function advance(
  search: LastRecords,
  positions: Positions,
  partition: number,
  next: number,
): boolean {
  positions.set(partition, next)
  if (next < (search.span?.to ?? 0)) return true
  search.finishSpan()
  if (search.span === undefined) positions.delete(partition)
  else positions.set(partition, search.span.from)
  return false
}

/** Adds the entry's records from offset `from` on. Returns the bytes that this took. */
async function addRecords(
  { api, ports }: Call,
  { batch, baseOffset, recordCount: offsets }: Entry,
  search: LastRecords,
  from: number,
): Promise<number> {
  const codec = batchCodec(batch)
  if (isMarker(batch) || recordCount(batch) === 0) return batch.length
  if (recordCount(batch) === offsets || codec === undefined) {
    search.add(Math.max(from, baseOffset), baseOffset + offsets)
    return batch.length
  }
  function* scan(reader: RecordReader): Steps<void> {
    for (let record = reader.skim(); record !== undefined; record = reader.skim()) {
      if (record.offset >= from) search.add(record.offset, record.offset + 1)
      if (reader.shouldYield()) yield
    }
  }
  if (codec === 'none') {
    await runStepsYielding(scan(new RecordReader(batch)), ports.clock)
    return batch.length
  }
  return await api.memory.decompression.run(async (maxBytes) => {
    const records = await ports.compute.decompress(codec, recordsSection(batch), maxBytes)
    await runStepsYielding(scan(new RecordReader(batch, records)), ports.clock)
    return records.length
  })
}
