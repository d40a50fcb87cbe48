// Operation codes and versions of the native protocol. Codes are never reused. Changing a message
// needs a new protocol version, which HELLO negotiates per connection. A request with a wrong
// version or unknown operation gets an error, and the connection stays open.

import { EastGuardError } from '../../base/errors.ts'

/** Reserved: 59, 82, 85, 94 and 100. */
export const OPERATION = {
  HELLO: 1,
  CREATE_TOPIC: 2,
  DELETE_TOPIC: 3,
  ALTER_TOPIC: 4,
  DESCRIBE_TOPICS: 5,
  LIST_TOPICS: 6,
  DESCRIBE_CLUSTER: 7,
  PRODUCE: 8,
  FETCH: 9,
  CONSUME: 10,
  CONSUME_CREDIT: 11,
  CONSUME_CLOSE: 12,
  LIST_OFFSETS: 13,
  ALLOCATE_PRODUCER_ID: 14,
  CONSUME_DATA: 15,
  ADD_PARTITIONS: 16,
  SET_BROKER_ROLE: 17,
  FORCE_END: 18,
  RESUME_SEARCH: 19,
  SCRUB: 20,
  PRODUCE_PROGRESS: 21,
  LIST_RECORD_ENDS: 22,
  LIST_UNCOMMITTED_OFFSETS: 23,
  CONSUME_UNCOMMITTED: 24,
  LIST_REMOVALS: 25,
  END_REMOVAL: 26,
  AWAIT_ROUTES: 27,
  AWAIT_BROKER_DOWN: 28,
  DELETE_RECORDS: 30,
  COMPACT_TOPIC: 34,
  GROUP_PUBLISH: 40,
  GROUP_WATCH: 41,
  CLAIM_OFFSETS: 60,
  COMMIT_OFFSETS: 61,
  FETCH_OFFSETS: 62,
  RESET_OFFSETS: 63,
  DELETE_GROUP: 64,
  LIST_GROUPS: 65,
  COMMIT_PROGRESS: 66,
  FETCH_PROGRESS: 67,
  FETCH_RECORD_REQUESTS: 68,
  ADD_RECORD_REQUEST: 69,
  CLAIM_PROGRESS: 58,
  DESCRIBE_PROGRESS_DETAILS: 57,
  FIND_OUTPUTS: 76,
  LIST_TRANSACTIONS: 70,
  ABORT_TRANSACTION: 71,
  ABORT_HANGING_TRANSACTION: 72,
  INIT_TRANSACTIONS: 73,
  COMMIT_TRANSACTION_OFFSETS: 74,
  END_TRANSACTION: 75,
  RESIZE_RANGES: 50,
  DESCRIBE_PROCESSES: 44,
  DESCRIBE_USAGE: 45,
  LIST_ALERTS: 46,
  DESCRIBE_MARGIN: 47,
  DESCRIBE_EVENT_LOOPS: 48,
  DESCRIBE_MOVES: 56,
  DESCRIBE_CORES: 49,
  AUTHENTICATE: 80,
  ALTER_ACCESS: 81,
  WHOAMI: 83,
  CHECK_ACCESS: 84,
  DESCRIBE_ACCOUNTS: 86,
  START_BACKUP: 90,
  START_RESTORE: 91,
  DESCRIBE_BACKUP_JOB: 92,
  CANCEL_BACKUP_JOB: 93,
  DELETE_BACKUP: 95,
  DESCRIBE_REMOTE_STORAGE: 96,
  START_RESTORE_JOB: 97,
  DESCRIBE_BACKUP_OUTCOME: 98,
  DESCRIBE_BACKUPS: 99,
  READ_ORPHANS: 101,
  RESUME_COLLECTION: 102,
  RECOVER_AND_REPORT: 103,
  DESCRIBE_CONFIG: 110,
  ALTER_CONFIG: 111,
  FINALIZE_UPGRADE: 112,
  LOCK_RESTARTS: 113,
  UNLOCK_RESTARTS: 114,
  DRAIN_BROKER: 115,
  DESCRIBE_SCHEDULES: 120,
  LIST_SCHEDULES: 121,
  FIND_CANCEL_OUTCOMES: 122,
} as const
export type OperationName = keyof typeof OPERATION

/** Supported protocol versions. */
export const VERSION_MIN = 1
export const VERSION_MAX = 1

interface OperationKind {
  readonly name: OperationName
  /** First and last protocol version with this operation. */
  readonly since: number
  readonly until: number
  /** Pushed by the broker; never sent by a client. */
  readonly push: boolean
}

const PUSHED: ReadonlySet<OperationName> = new Set<OperationName>(['CONSUME_DATA'])

/** Indexed by operation code, to avoid a hash lookup per request. */
const KINDS: readonly (OperationKind | undefined)[] = Array.from({ length: 256 }, (_, number) => {
  const name = (Object.keys(OPERATION) as OperationName[]).find((n) => OPERATION[n] === number)
  if (name === undefined) return undefined
  return { name, since: 1, until: VERSION_MAX, push: PUSHED.has(name) }
})

/** For logs, metrics and messages. */
export function operationName(number: number): string {
  return KINDS[number]?.name ?? `operation ${number}`
}

/** The highest version that both sides support, if any. */
export function agreeVersion(peerMin: number, peerMax: number): number | undefined {
  const version = Math.min(peerMax, VERSION_MAX)
  return version >= Math.max(peerMin, VERSION_MIN) ? version : undefined
}

/** A late attempt of one of these would undo the caller's next change. */
export const ORDERED_CHANGES: ReadonlySet<number> = new Set([
  OPERATION.ALTER_ACCESS,
  OPERATION.ALTER_CONFIG,
  OPERATION.ALTER_TOPIC,
  OPERATION.CREATE_TOPIC,
  OPERATION.DELETE_GROUP,
  OPERATION.DELETE_TOPIC,
  OPERATION.DRAIN_BROKER,
  OPERATION.RESET_OFFSETS,
  OPERATION.SET_BROKER_ROLE,
])

/** If one of these gets no answer, its caller must be told that it may have been applied. */
export const CHANGES: ReadonlySet<number> = new Set([
  ...ORDERED_CHANGES,
  OPERATION.ABORT_HANGING_TRANSACTION,
  OPERATION.ABORT_TRANSACTION,
  OPERATION.ADD_PARTITIONS,
  OPERATION.ADD_RECORD_REQUEST,
  OPERATION.CANCEL_BACKUP_JOB,
  OPERATION.COMMIT_OFFSETS,
  OPERATION.COMMIT_PROGRESS,
  OPERATION.DELETE_BACKUP,
  OPERATION.DELETE_RECORDS,
  OPERATION.END_REMOVAL,
  OPERATION.FINALIZE_UPGRADE,
  OPERATION.FORCE_END,
  OPERATION.RECOVER_AND_REPORT,
  OPERATION.RESIZE_RANGES,
  OPERATION.RESUME_COLLECTION,
  OPERATION.START_BACKUP,
  OPERATION.START_RESTORE,
  OPERATION.START_RESTORE_JOB,
])

/** A late attempt of one of these does no harm, so a client may leave it at a frozen broker. */
export const MOVABLE: ReadonlySet<number> = new Set([
  OPERATION.ALLOCATE_PRODUCER_ID,
  OPERATION.AWAIT_BROKER_DOWN,
  OPERATION.AWAIT_ROUTES,
  OPERATION.CLAIM_OFFSETS,
  OPERATION.CLAIM_PROGRESS,
  OPERATION.COMMIT_OFFSETS,
  OPERATION.COMMIT_PROGRESS,
  OPERATION.COMMIT_TRANSACTION_OFFSETS,
  OPERATION.CONSUME,
  OPERATION.CONSUME_UNCOMMITTED,
  OPERATION.DESCRIBE_CLUSTER,
  OPERATION.DESCRIBE_TOPICS,
  OPERATION.END_TRANSACTION,
  OPERATION.FETCH_OFFSETS,
  OPERATION.FETCH_PROGRESS,
  OPERATION.FETCH_RECORD_REQUESTS,
  OPERATION.FIND_CANCEL_OUTCOMES,
  OPERATION.FIND_OUTPUTS,
  OPERATION.GROUP_PUBLISH,
  OPERATION.GROUP_WATCH,
  OPERATION.LIST_OFFSETS,
  OPERATION.LIST_RECORD_ENDS,
  OPERATION.LIST_UNCOMMITTED_OFFSETS,
  OPERATION.RESUME_SEARCH,
])

/** Validates a request header after HELLO. An error does not close the connection. */
export function requestFault(
  operation: number,
  version: number,
  agreed: number,
): EastGuardError | undefined {
  if (version !== agreed) {
    return new EastGuardError(
      'UNSUPPORTED_VERSION',
      `a request has version ${version}; the hello agreed on ${agreed}`,
      { detail: { version, agreed } },
    )
  }
  const kind = KINDS[operation]
  if (kind === undefined || kind.push || agreed < kind.since || agreed > kind.until) {
    return new EastGuardError(
      'UNKNOWN_OPERATION',
      `version ${agreed} of the protocol has no request with operation ${operation}`,
      { detail: { operation, version: agreed } },
    )
  }
  if (operation === OPERATION.HELLO) {
    return new EastGuardError('MALFORMED_REQUEST', 'a second hello on one connection')
  }
  return undefined
}
