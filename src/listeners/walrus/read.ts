// Reads the records at a cursor position.

import { EastGuardError } from '../../base/errors.ts'
import { runStepsYielding, type Steps } from '../../base/steps.ts'
import { type Deadline, sleep } from '../../base/timing.ts'
import { RecordReader, recordsSection, type StoredRecord } from '../../model/batch/decode.ts'
import { batchCodec } from '../../model/batch/header.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { MIB } from '../../model/topic/policy.ts'
import type { WalrusClientSession } from './session.ts'
import { limit, retry, timedOut, timeLeft } from './time-limits.ts'

const READ_BYTES_PER_RECORD = 4096
const READ_BYTES_MAX = MIB
const RECORDS_PER_STEP = 20_000
const CATCH_UP_MS = 5
const LEADER = 'the leader of the topic'

interface Read {
  /** Empty only at the end of the log. */
  readonly records: readonly StoredRecord[]
  /** The offset after the records, or after the deleted ones if there are none. */
  readonly nextOffset: number
}

/** Up to `count` records, skipping deleted ones. */
export async function readFrom(
  session: WalrusClientSession,
  topicId: TopicId,
  from: number,
  count: number,
  deadline: Deadline,
): Promise<Read> {
  const { broker, context, ports } = session
  const maxBytes = Math.min(READ_BYTES_MAX, count * READ_BYTES_PER_RECORD)
  let offset = from
  while (timeLeft(session, deadline) > 0) {
    offset = Math.max(offset, broker.topics.local(context, { topicId })?.logStartOffsets[0] ?? 0)
    const reader = broker.records.openReader(context, { topicId, partition: 0, offset })
    if (reader instanceof EastGuardError) throw reader
    let entries: readonly Entry[]
    try {
      entries = await limit(session, deadline, LEADER, Promise.resolve(reader.next(maxBytes)))
    } catch (error) {
      reader.cancelRead()
      if (!(error instanceof EastGuardError) || error.code !== 'OFFSET_OUT_OF_RANGE') throw error
      const topic = await limit(
        session,
        deadline,
        LEADER,
        broker.topics.route(context, { topicId }),
      )
      if ((topic.logStartOffsets[0] ?? 0) <= offset) throw error
      continue
    }
    if (entries.length === 0) {
      // A follower may not know of the latest commits, so only the leader can confirm the end.
      if ((await retry(session, deadline, LEADER, () => logEnd(session, topicId))) <= offset)
        return { records: [], nextOffset: offset }
      await sleep(ports.clock, CATCH_UP_MS)
      continue
    }
    const records = await decode(session, entries, offset, count)
    const last = records.at(-1)
    if (last !== undefined) return { records, nextOffset: last.offset + 1 }
    reader.advance(entries)
    offset = reader.offset
  }
  throw timedOut(LEADER)
}

async function logEnd({ broker, context }: WalrusClientSession, topicId: TopicId): Promise<number> {
  const [end] = await broker.records.findOffsets(context, [{ topicId, partition: 0, at: 'latest' }])
  if (end === undefined || end instanceof EastGuardError) throw end
  return end.offset
}

async function decode(
  { ports, decompression }: WalrusClientSession,
  entries: readonly Entry[],
  from: number,
  count: number,
): Promise<StoredRecord[]> {
  const records: StoredRecord[] = []
  let bytes = 0
  function* collect(reader: RecordReader): Steps<void> {
    for (let record = reader.next(); record !== undefined; record = reader.next()) {
      if (record.offset >= from && records.push(record) === count) return
      if (reader.left > 0 && reader.left % RECORDS_PER_STEP === 0) yield
    }
  }
  for (const { batch } of entries) {
    const codec = batchCodec(batch)
    try {
      const section =
        codec === 'none' || codec === undefined
          ? undefined
          : await decompression.run((max) =>
              ports.compute.decompress(codec, recordsSection(batch), max),
            )
      await runStepsYielding(collect(new RecordReader(batch, section)), ports.clock)
      bytes += (section ?? batch).length
    } catch (error) {
      // The records before an undecodable batch are delivered first.
      if (records.length === 0) throw error
      break
    }
    if (records.length === count || (records.length > 0 && bytes >= READ_BYTES_MAX)) break
  }
  return records
}
