// The broker's remedies name commands of eg-cli and options of the API. Where the console has a
// button or a page for the same job, these name that instead.

import type { ErrorCode } from '../base/errors.ts'
import type { Alert } from '../model/cluster/monitoring.ts'
import type { ApiError } from '../model/http-api.ts'

const PENDING = 'under Pending removals on the Topics page'

interface Remedy {
  readonly code: ErrorCode
  /** For a code with several causes: matches the message of this one. */
  readonly when?: RegExp
  readonly hint: string
}

const REMEDIES: readonly Remedy[] = [
  { code: 'AUTHENTICATION_REQUIRED', hint: 'log in' },
  {
    code: 'AUTHENTICATION_FAILED',
    when: /is locked/,
    hint: "an administrator can press Unlock user on the user's page",
  },
  {
    code: 'AUTHENTICATION_FAILED',
    when: /does not exist$/,
    hint: 'an administrator can press Create user on the Users page',
  },
  {
    code: 'CONNECTION_QUOTA',
    hint: "close unused clients, or have an administrator press Edit quota on the user's page",
  },
  { code: 'TOPIC_EXISTS', hint: 'use another name' },
  { code: 'TOPIC_DELETED', hint: `use another name, or press Undo or Purge ${PENDING}` },
  {
    code: 'TOPIC_PROTECTED',
    when: /protection=disabled/,
    hint: "if that is intended, first set protection to disabled on the topic's Policy tab",
  },
  {
    code: 'INVALID_POLICY',
    when: /pending change of policy|can be undone/,
    hint: `first press Undo or Purge ${PENDING}`,
  },
  {
    code: 'NO_PENDING_REMOVAL',
    hint: `see what is left ${PENDING}; after a purge or a deadline, restore a backup`,
  },
  { code: 'UNKNOWN_PARTITION', hint: "the topic's Partitions tab lists its partitions" },
  {
    code: 'RANGE_FIXED',
    when: /range_mode fixed/,
    hint: 'only topics with range_mode auto split and merge',
  },
  { code: 'DEDUPLICATION_DISABLED', hint: "set deduplication_window_ms on the topic's Policy tab" },
  { code: 'UNKNOWN_GROUP', hint: 'check the name on the Groups page' },
  {
    code: 'RECORD_NOT_WAITING',
    when: /no waiting record/,
    hint: "it may have finished; the group's page lists the waiting records",
  },
]

/** Some messages end in a remedy, because Kafka clients get no hint. */
const COMMAND_CLAUSE = /; [^;]*eg-cli .*$/

export function forConsole(error: ApiError): ApiError {
  const remedy = REMEDIES.find(
    ({ code, when }) => code === error.code && when?.test(error.message) !== false,
  )
  if (remedy === undefined) return error
  return { ...error, message: error.message.replace(COMMAND_CLAUSE, ''), hint: remedy.hint }
}

const ALERT_HINTS: Readonly<Record<string, string>> = {
  RangesUnavailable:
    'Unhealthy ranges, below, names them and the cause; start the brokers that hold them',
  MarginReduced:
    "start or replace the missing brokers; a broker's page says whether it can be stopped",
  LinkBroken:
    "check the firewalls, routes and MTU between those brokers; a broker's page says whether it can be stopped",
  DrainStalled:
    "start or remove the missing brokers, add a broker, or press Stop draining on the broker's page",
  CompactionFailing:
    "search the broker's log for 'compaction failed', fix the cause, and press Compact on the topic's Partitions tab",
  RecordUnfinished: "start the group's consumers, or press Retry or Give up on its page",
}

export function alertForConsole(alert: Alert): Alert {
  return {
    ...alert,
    message: alert.message.replace("'eg-cli list-removals' shows", 'the Topics page lists'),
    hint: ALERT_HINTS[alert.name] ?? alert.hint,
  }
}
