// The memory that each native request needs. A test sends every operation at these limits.

import { EastGuardError } from '../../base/errors.ts'
import { decodedBytes, type RequestCost } from '../../broker/api.ts'
import { GRANTS_PER_USER_MAX } from '../../model/access/types.ts'
import { CONFIG_ENTRIES_MAX } from '../../model/cluster/config.ts'
import { GROUP_PARTITIONS_MAX } from '../../model/group/membership.ts'
import { REQUEST_PARTITIONS_MAX } from '../../model/limits.ts'
import { CANCEL_OUTCOMES_MAX } from '../../model/schedule/limits.ts'
import { MIB, PARTITIONS_MAX } from '../../model/topic/policy.ts'
import { RESTORED_NAMES_MAX } from '../../wire/native/backups.ts'
import { STOPPING_MAX } from '../../wire/native/cluster.ts'
import { DESCRIBE_TOPICS_MAX } from '../../wire/native/describe-topics.ts'
import { OPERATION, type OperationName, operationName } from '../../wire/native/operations.ts'

export interface NativeCost extends RequestCost {
  /** A larger frame is refused before it is decoded. */
  readonly frameBytesMax: number
  /** The limit that the request's schema puts on its lists. */
  readonly itemsMax: number
  /** The smallest encoding of an item. */
  readonly encodedItemBytes: number
}

/** Decoded text, and the copies in commands and error messages. */
const BYTES_PER_FRAME_BYTE = 4

function list(itemsMax: number, encodedItemBytes: number, itemBytes: number): NativeCost {
  return { frameBytesMax: MIB, itemsMax, encodedItemBytes, itemBytes }
}

const NO_LIST = list(0, 1, 0)
const POLICY = list(1000, 4, 256)
/** A lookup or a reader per partition. An error, with its stack trace, is the largest part. */
const PARTITIONS = list(REQUEST_PARTITIONS_MAX, 28, 2048)
/** Above the size of a stored group, so that a group's own limit is what refuses a commit. */
const OFFSETS = { ...list(PARTITIONS_MAX, 20, 384), frameBytesMax: 8 * MIB }
const CLUSTER_STATE: NativeCost = { ...NO_LIST, build: 'encode' }
/** Not a query, which would keep other queries waiting while the object store hangs. */
const BACKUP_STATE: NativeCost = { ...NO_LIST, build: 'encode' }
const QUERY: NativeCost = { ...NO_LIST, build: 'query' }
const STATUS: NativeCost = { ...NO_LIST, build: 'status' }

/** A produce is not decoded: its frame and its batches are charged as received bytes. */
type Decoded = Exclude<OperationName, 'PRODUCE' | 'CONSUME_DATA'>

export const NATIVE_COSTS: Readonly<Record<Decoded, NativeCost>> = {
  HELLO: NO_LIST,
  CREATE_TOPIC: POLICY,
  DELETE_TOPIC: NO_LIST,
  LIST_REMOVALS: QUERY,
  END_REMOVAL: NO_LIST,
  ALTER_TOPIC: POLICY,
  DESCRIBE_TOPICS: { ...list(DESCRIBE_TOPICS_MAX, 2, 2048), build: 'query' },
  AWAIT_ROUTES: { ...list(DESCRIBE_TOPICS_MAX, 26, 2048), isPoll: true, build: 'encode' },
  AWAIT_BROKER_DOWN: { ...NO_LIST, isPoll: true },
  LIST_TOPICS: STATUS,
  DESCRIBE_CLUSTER: CLUSTER_STATE,
  FETCH: { ...PARTITIONS, isPoll: true },
  CONSUME: PARTITIONS,
  PRODUCE_PROGRESS: NO_LIST,
  CONSUME_CREDIT: NO_LIST,
  CONSUME_CLOSE: NO_LIST,
  LIST_OFFSETS: PARTITIONS,
  ALLOCATE_PRODUCER_ID: NO_LIST,
  ADD_PARTITIONS: NO_LIST,
  SET_BROKER_ROLE: NO_LIST,
  LOCK_RESTARTS: NO_LIST,
  UNLOCK_RESTARTS: NO_LIST,
  FORCE_END: NO_LIST,
  LIST_RECORD_ENDS: list(REQUEST_PARTITIONS_MAX, 20, 2048),
  RESUME_SEARCH: PARTITIONS,
  LIST_UNCOMMITTED_OFFSETS: PARTITIONS,
  CONSUME_UNCOMMITTED: PARTITIONS,
  SCRUB: CLUSTER_STATE,
  DELETE_RECORDS: list(REQUEST_PARTITIONS_MAX, 12, 2048),
  COMPACT_TOPIC: { ...list(PARTITIONS_MAX, 8, 32), build: 'encode' },
  GROUP_PUBLISH: { ...OFFSETS, itemsMax: GROUP_PARTITIONS_MAX, build: 'encode' },
  GROUP_WATCH: { ...NO_LIST, isPoll: true, build: 'encode' },
  CLAIM_OFFSETS: { ...OFFSETS, build: 'encode' },
  COMMIT_OFFSETS: OFFSETS,
  COMMIT_PROGRESS: OFFSETS,
  FETCH_PROGRESS: { ...OFFSETS, build: 'encode' },
  FETCH_RECORD_REQUESTS: { ...NO_LIST, build: 'encode' },
  FIND_OUTPUTS: { ...OFFSETS, build: 'encode' },
  ADD_RECORD_REQUEST: NO_LIST,
  DESCRIBE_PROGRESS_DETAILS: QUERY,
  CLAIM_PROGRESS: { ...OFFSETS, build: 'encode' },
  FETCH_OFFSETS: QUERY,
  RESET_OFFSETS: OFFSETS,
  DELETE_GROUP: NO_LIST,
  LIST_GROUPS: QUERY,
  INIT_TRANSACTIONS: NO_LIST,
  COMMIT_TRANSACTION_OFFSETS: OFFSETS,
  END_TRANSACTION: NO_LIST,
  LIST_TRANSACTIONS: QUERY,
  ABORT_TRANSACTION: NO_LIST,
  ABORT_HANGING_TRANSACTION: NO_LIST,
  RESIZE_RANGES: NO_LIST,
  DESCRIBE_USAGE: CLUSTER_STATE,
  DESCRIBE_MARGIN: CLUSTER_STATE,
  DRAIN_BROKER: list(STOPPING_MAX, 16, 512),
  DESCRIBE_MOVES: CLUSTER_STATE,
  DESCRIBE_EVENT_LOOPS: CLUSTER_STATE,
  DESCRIBE_PROCESSES: CLUSTER_STATE,
  DESCRIBE_CORES: CLUSTER_STATE,
  LIST_ALERTS: STATUS,
  AUTHENTICATE: NO_LIST,
  ALTER_ACCESS: list(GRANTS_PER_USER_MAX, 4, 512),
  DESCRIBE_ACCOUNTS: QUERY,
  WHOAMI: NO_LIST,
  CHECK_ACCESS: NO_LIST,
  START_BACKUP: BACKUP_STATE,
  START_RESTORE: BACKUP_STATE,
  START_RESTORE_JOB: { ...list(RESTORED_NAMES_MAX, 2, 256), build: 'encode' },
  DESCRIBE_BACKUP_OUTCOME: BACKUP_STATE,
  DESCRIBE_BACKUPS: BACKUP_STATE,
  DESCRIBE_BACKUP_JOB: BACKUP_STATE,
  CANCEL_BACKUP_JOB: BACKUP_STATE,
  DELETE_BACKUP: NO_LIST,
  DESCRIBE_REMOTE_STORAGE: NO_LIST,
  RECOVER_AND_REPORT: CLUSTER_STATE,
  READ_ORPHANS: QUERY,
  RESUME_COLLECTION: NO_LIST,
  DESCRIBE_CONFIG: STATUS,
  ALTER_CONFIG: list(CONFIG_ENTRIES_MAX, 3, 256),
  FINALIZE_UPGRADE: STATUS,
  DESCRIBE_SCHEDULES: QUERY,
  LIST_SCHEDULES: QUERY,
  FIND_CANCEL_OUTCOMES: list(CANCEL_OUTCOMES_MAX, 8, 64),
}

const BY_CODE: ReadonlyMap<number, NativeCost> = new Map(
  Object.entries(NATIVE_COSTS).map(([name, cost]) => [OPERATION[name as Decoded], cost]),
)

/** The cost of a known operation other than PRODUCE. Throws if the frame is too large for it. */
export function costOf(operation: number, frameBytes: number): NativeCost {
  const cost = BY_CODE.get(operation) ?? NO_LIST
  if (frameBytes <= cost.frameBytesMax) return cost
  const message = `a ${operationName(operation)} request has ${frameBytes} bytes, and the limit is ${cost.frameBytesMax}`
  throw new EastGuardError('FRAME_TOO_LARGE', message, { hint: 'send less in one request' })
}

export function requestMemory(cost: NativeCost, frameBytes: number): number {
  const items = Math.min(cost.itemsMax, Math.floor(frameBytes / cost.encodedItemBytes))
  return decodedBytes(cost, items, BYTES_PER_FRAME_BYTE * frameBytes)
}
