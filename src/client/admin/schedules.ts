// Counts and lists the scheduled records of a topic.

import { fromUtf8 } from '../../base/bytes.ts'
import type { Deadline } from '../../base/timing.ts'
import { LISTED_SCHEDULES_MAX, SCHEDULE_ID_BYTES_MAX } from '../../model/schedule/limits.ts'
import { type ListedSchedule, timingOf } from '../../model/schedule/messages.ts'
import * as wire from '../../wire/native/schedules.ts'
import type { Cluster } from '../network/cluster.ts'
import type { Bytes } from '../types.ts'
import { invalidArgument, topicArgument, wholeArgument } from '../validation/arguments.ts'
import type { ScheduleSummary, WaitingSchedule } from './schedules-api.ts'

export async function describeSchedules(
  cluster: Cluster,
  topic: string,
  upcoming: unknown,
  deadline: Deadline,
): Promise<ScheduleSummary> {
  const request = {
    topic: topicArgument(topic),
    upcoming: wholeArgument('upcoming', upcoming ?? 0, LISTED_SCHEDULES_MAX),
  }
  const what = `describing the schedules of '${topic}'`
  const found = await cluster.call(what, wire.describeSchedules, request, deadline)
  return { ...found, nextDueMs: found.nextDueMs ?? null, upcoming: found.upcoming.map(waitingOf) }
}

export async function* listSchedules(
  cluster: Cluster,
  topic: string,
  prefix: unknown,
  deadline: () => Deadline,
): AsyncGenerator<WaitingSchedule> {
  const idPrefix = prefix ?? ''
  if (typeof idPrefix !== 'string' || idPrefix.length > SCHEDULE_ID_BYTES_MAX)
    throw invalidArgument('idPrefix', prefix, 'the beginning of a schedule id is needed')
  const query = { topic: topicArgument(topic), idPrefix, limit: LISTED_SCHEDULES_MAX }
  const what = `listing the schedules of '${topic}'`
  for (let from: number | undefined = 0; from !== undefined; ) {
    const request: typeof query & { from: number } = { ...query, from }
    const page = await cluster.call(what, wire.listSchedules, request, deadline())
    for (const record of page.records) yield waitingOf(record)
    from = page.next
  }
}

function waitingOf(record: ListedSchedule): WaitingSchedule {
  return {
    ...timingOf(record),
    key: bytesOf(record.key),
    value: bytesOf(record.value),
    headers: record.headers.map(({ key, value }) => ({
      key: fromUtf8(key),
      value: bytesOf(value),
    })),
  }
}

function bytesOf(bytes: Uint8Array | undefined): Bytes | null {
  return bytes === undefined ? null : Buffer.from(bytes)
}
