// Reads the records at a cursor position.

import { EastGuardError } from '../../base/errors.ts'
import { runStepsYielding, type Steps } from '../../base/steps.ts'
import { type Deadline, sleep } from '../../base/timing.ts'
import type { Charge } from '../../broker/api.ts'
import { RecordReader, recordsSection, type StoredRecord } from '../../model/batch/decode.ts'
import { batchCodec } from '../../model/batch/header.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { MIB } from '../../model/topic/policy.ts'
import type { WalrusClientSession } from './session.ts'
import { limit, retry, timedOut, timeLeft } from './time-limits.ts'

const READ_BYTES_PER_RECORD = 4096
const READ_BYTES_MAX = MIB
/** A value is copied into its response and into the frame, and decoded to check that it is text. */
const MEMORY_PER_VALUE_BYTE = 4
const RECORD_OVERHEAD_BYTES = 256
const CATCH_UP_MS = 5
const LEADER = 'the leader of the topic'

interface Read {
  /** Empty only at the end of the log. */
  readonly records: readonly StoredRecord[]
  /** The offset after the records, or after the deleted ones if there are none. */
  readonly nextOffset: number
  /** Counts the records as consumed. Call it once they are certain to be delivered. */
  readonly onDelivered?: () => void
}

/** Up to `count` records, skipping deleted ones. They have only values, which `charge` covers. */
export async function readFrom(
  session: WalrusClientSession,
  topicId: TopicId,
  from: number,
  count: number,
  deadline: Deadline,
  charge: Charge,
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
    const { records, missingBytes } = await decode(session, entries, offset, count, charge)
    if (records.length === 0 && missingBytes > 0) {
      entries = []
      charge.release()
      await limit(session, deadline, 'free memory on the broker', charge.add(missingBytes))
      continue
    }
    const last = records.at(-1)
    if (last !== undefined) {
      const nextOffset = last.offset + 1
      const finished = entries.filter((each) => each.baseOffset + each.recordCount <= nextOffset)
      return { records, nextOffset, onDelivered: () => reader.advance(finished) }
    }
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

interface Decoded {
  readonly records: StoredRecord[]
  /** The memory that the next record needs and that there was no room for, or 0. */
  missingBytes: number
}

async function decode(
  { ports, broker }: WalrusClientSession,
  entries: readonly Entry[],
  from: number,
  count: number,
  charge: Charge,
): Promise<Decoded> {
  const decoded: Decoded = { records: [], missingBytes: 0 }
  const { records } = decoded
  let scannedBytes = 0
  let usedBytes = 0
  const isFull = (): boolean =>
    records.length === count ||
    decoded.missingBytes > 0 ||
    usedBytes >= MEMORY_PER_VALUE_BYTE * READ_BYTES_MAX
  function* collect(reader: RecordReader): Steps<void> {
    for (let record = reader.skim(); record !== undefined; record = reader.skim()) {
      const { offset, value } = record
      if (offset >= from) {
        const bytes = RECORD_OVERHEAD_BYTES + MEMORY_PER_VALUE_BYTE * (value?.length ?? 0)
        if (charge.tryCover(usedBytes + bytes)) {
          usedBytes += bytes
          // A view would keep the whole batch alive.
          records.push({ ...record, key: null, value: value && new Uint8Array(value) })
        } else decoded.missingBytes = bytes
        if (isFull()) return
      }
      if (reader.shouldYield()) yield
    }
  }
  const scan = async (batch: Uint8Array, section?: Uint8Array): Promise<void> => {
    await runStepsYielding(collect(new RecordReader(batch, section)), ports.clock)
    scannedBytes += (section ?? batch).length
  }
  for (const { batch } of entries) {
    const codec = batchCodec(batch)
    try {
      if (codec === 'none' || codec === undefined) await scan(batch)
      else {
        await broker.memory.decompression.run(async (max) =>
          scan(batch, await ports.compute.decompress(codec, recordsSection(batch), max)),
        )
      }
    } catch (error) {
      // The records before an undecodable batch are delivered first.
      if (records.length === 0) throw error
      break
    }
    if (isFull() || (records.length > 0 && scannedBytes >= READ_BYTES_MAX)) break
  }
  return decoded
}
