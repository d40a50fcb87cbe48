// Checks a client's batch for a schedule log, and stamps it with the time from which delays count.
// The target's rules apply here and not at the delivery, when nobody could be told of a refusal.

import { exceedsLimit } from '../../base/compression/refusal.ts'
import { EastGuardError } from '../../base/errors.ts'
import { runStepsYielding, type Steps } from '../../base/steps.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { ScheduleIndex } from '../../core/schedules/schedule-index.ts'
import { RecordReader, recordsSection } from '../../model/batch/decode.ts'
import { batchCodec, batchFault } from '../../model/batch/header.ts'
import { setLogAppendTime, validateRecords } from '../../model/batch/validate.ts'
import { spanOf } from '../../model/group/source-span.ts'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'
import { CURSOR_SOURCE } from '../../model/schedule/commands.ts'
import {
  checkSpelling,
  invalidSchedule,
  requestOf,
  SCHEDULE_HEADER,
  type ScheduleRequest,
} from '../../model/schedule/headers.ts'
import {
  ENDED_RECORDS_MAX,
  RECURRING_SCHEDULES_MAX,
  SCHEDULED_RECORD_BYTES_MAX,
  WAITING_RECORDS_MAX,
} from '../../model/schedule/limits.ts'
import { scheduleLogName, targetName } from '../../model/schedule/log.ts'
import { checkDueTime } from '../../model/schedule/times.ts'
import { isCompacted } from '../../model/topic/policy.ts'
import { corruptBatch } from '../../model/topic/record-rules.ts'
import { batchBytesMax } from '../../model/topic/stored-policy.ts'
import type { MemoryBudget } from '../memory/budget.ts'
import { missingTopic } from '../metadata/topic-lookup.ts'
import type { Uses } from '../rpc/service-parts.ts'
import type { ScheduleClock } from './clock.ts'
import { checkRecurrence } from './cron.ts'
import { freshTarget, knownTarget } from './log-topics.ts'

const RECURRENCES_PER_STEP = 10
const CLOCKS_DIFFER =
  "a delay or a recurring schedule cannot start while the brokers' clocks differ by over a minute; correct the system time"

export interface AdmissionDeps extends Uses<'ports' | 'metadata'> {
  readonly memory: MemoryBudget
  readonly scheduleClock: ScheduleClock
}

/** What the log's leader knows about the room for more records. */
export interface Room {
  /** It lags a little, so a limit can be exceeded by the records in flight. */
  readonly index: ScheduleIndex | undefined
  /** Why a replica's broker has no memory for them. */
  readonly shortage: string | undefined
}

type Refusal = Pick<EastGuardError, 'code' | 'message'>

/** It never rejects. */
export async function admit(
  deps: AdmissionDeps,
  log: Topic,
  batch: Uint8Array,
  room: Room,
): Promise<Refusal | undefined> {
  const fault = batchFault(batch, batchBytesMax(log.policy))
  if (fault !== undefined) return fault
  if (spanOf(batch)?.source === CURSOR_SOURCE)
    return invalidSchedule(`the source '${CURSOR_SOURCE}' is reserved in a schedule log`)
  // Nothing is forgotten behind an undelivered record, so even a cancellation takes memory then.
  if ((room.index?.endedCount ?? 0) >= 2 * ENDED_RECORDS_MAX) {
    const message = `the deliveries to ${targetName(log.name)} are stuck; eg-cli health shows the cause`
    return { code: 'SCHEDULES_FULL', message }
  }
  const known = knownTarget(deps.metadata, log)
  const refusal = known && (await check(deps, known, batch, room))
  if (known !== undefined && refusal === undefined) return undefined
  try {
    // The target may just have been created or changed.
    const target = await freshTarget(deps.metadata, log)
    if (target === undefined) return missingTopic({ name: targetName(log.name) }, 'absent')
    return target.version === known?.version ? refusal : await check(deps, target, batch, room)
  } catch (error) {
    if (error instanceof EastGuardError) return error
    throw error
  }
}

async function check(
  { memory, ports, scheduleClock }: AdmissionDeps,
  target: Topic,
  batch: Uint8Array,
  room: Room,
): Promise<Refusal | undefined> {
  // After UNKNOWN_TOPIC a producer would start its sequences again, although the log stays.
  if (target.deletion !== undefined) return invalidSchedule(`the topic '${target.name}' is deleted`)
  const codec = batchCodec(batch) ?? 'none'
  const run = <T>(steps: Steps<T>): Promise<T> => runStepsYielding(steps, ports.clock)
  setLogAppendTime(batch, scheduleClock.stamp())
  const { isAgreed } = scheduleClock
  try {
    if (codec === 'none')
      return await run(checkRecords(target, new RecordReader(batch), room, isAgreed))
    return await memory.decompression.run(async (limit) => {
      const maxBytes = Math.min(limit, BATCH_BYTES_MAX)
      const records = await ports.compute.decompress(codec, recordsSection(batch), maxBytes)
      return (
        (await run(validateRecords(batch, records, scheduleLogName(target.name)))) ??
        (await run(checkRecords(target, new RecordReader(batch, records), room, isAgreed)))
      )
    })
  } catch (error) {
    const isRefusal = error instanceof EastGuardError && error.code !== 'DECODE_FAILED'
    return isRefusal && !exceedsLimit(error) ? error : corruptBatch(error)
  }
}

/** Throws the refusal. */
function* checkRecords(
  target: Topic,
  reader: RecordReader,
  room: Room,
  isTimeAgreed: boolean,
): Steps<undefined> {
  const { name, policy } = target
  const bytesMax = Math.min(SCHEDULED_RECORD_BYTES_MAX, policy.maxMessageBytes)
  const added = { once: 0, cron: 0 }
  let recurrences = 0
  for (let record = reader.next(); record !== undefined; record = reader.next()) {
    checkSpelling(record.headers)
    const request = requestOf(record)
    if (reader.shouldYield()) yield
    if (request.kind === 'cancel') continue
    if (reader.recordBytes > bytesMax) {
      const message = `a record has ${reader.recordBytes} bytes, and one for the topic ${name} may be scheduled with ${bytesMax}`
      throw new EastGuardError('RECORD_TOO_LARGE', message)
    }
    if (record.key === null && isCompacted(policy))
      throw new EastGuardError('KEY_REQUIRED', `the topic ${name} is compacted, and needs a key`)
    if ((request.partition ?? 0) >= policy.partitions)
      throw invalidSchedule(
        `the topic ${name} has ${policy.partitions} partitions and no partition ${request.partition}`,
      )
    // A stamp from the wrong clock would postpone it by that clock's error.
    if (!isTimeAgreed && !record.headers.some(({ key }) => key === SCHEDULE_HEADER.deliverAt))
      throw new EastGuardError('NOT_READY', CLOCKS_DIFFER)
    if (request.kind === 'once') checkDueTime(request.dueMs, record.timestamp)
    else checkRecurrence(request, record.timestamp)
    checkRoom(name, request, room, added)
    if (request.kind === 'cron' && ++recurrences % RECURRENCES_PER_STEP === 0) yield
  }
  return undefined
}

/** A record that replaces a waiting one is always accepted, so a service can still start. */
function checkRoom(
  topic: string,
  { kind, id }: Exclude<ScheduleRequest, { kind: 'cancel' }>,
  { index, shortage }: Room,
  added: { once: number; cron: number },
): void {
  const [count = 0, max, what] =
    kind === 'once'
      ? [index?.waitingCount, WAITING_RECORDS_MAX, 'waiting records']
      : [index?.series.size, RECURRING_SCHEDULES_MAX, 'recurring schedules']
  if (shortage === undefined && count + added[kind] < max) return void added[kind]++
  const replaced = id === undefined ? undefined : index?.find(id, 0)
  if (replaced !== undefined && (kind === 'once' || replaced.series !== undefined)) return
  const message = shortage ?? `the topic ${topic} has its limit of ${max} ${what}`
  throw new EastGuardError('SCHEDULES_FULL', message)
}
