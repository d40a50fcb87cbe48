// The access matrix of the native listener. An operation without a case fails.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError, type ErrorCode } from '../../../src/base/errors.ts'
import type { BrokerConnection } from '../../../src/client/network/connection.ts'
import { ADMINISTER } from '../../../src/model/access/grants.ts'
import { nodeId } from '../../../src/model/ids.ts'
import { groupPartition } from '../../../src/model/topic/system-topics.ts'
import {
  alterAccess,
  checkAccess,
  describeAccounts,
  whoami,
} from '../../../src/wire/native/access.ts'
import * as backups from '../../../src/wire/native/backups.ts'
import {
  describeCluster,
  describeCores,
  describeEventLoops,
  describeMargin,
  describeMoves,
  describeProcesses,
  describeUsage,
  drainBroker,
  forceEnd,
  listAlerts,
  lockRestarts,
  scrub,
  setBrokerRole,
  unlockRestarts,
} from '../../../src/wire/native/cluster.ts'
import * as config from '../../../src/wire/native/config.ts'
import { consume, consumeUncommitted } from '../../../src/wire/native/consume.ts'
import { describeTopics } from '../../../src/wire/native/describe-topics.ts'
import { awaitBrokerDown, awaitRoutes } from '../../../src/wire/native/failover.ts'
import { fetch } from '../../../src/wire/native/fetch.ts'
import {
  addRecordRequest,
  claimOffsets,
  claimProgress,
  commitOffsets,
  commitProgress,
  deleteGroup,
  describeProgressDetails,
  fetchOffsets,
  fetchProgress,
  fetchRecordRequests,
  findOutputs,
  groupPublish,
  groupWatch,
  listGroups,
  resetOffsets,
} from '../../../src/wire/native/groups.ts'
import type { Message } from '../../../src/wire/native/message.ts'
import { OPERATION, type OperationName } from '../../../src/wire/native/operations.ts'
import { produceFrame, readProduced } from '../../../src/wire/native/produce.ts'
import {
  AT_LATEST,
  allocateProducerId,
  compactTopic,
  deleteRecords,
  listOffsets,
  listRecordEnds,
  listUncommittedOffsets,
  resumeSearch,
} from '../../../src/wire/native/records.ts'
import {
  readOrphans,
  recoverAndReport,
  resumeCollection,
} from '../../../src/wire/native/recovery.ts'
import {
  describeSchedules,
  findCancelOutcomes,
  listSchedules,
} from '../../../src/wire/native/schedules.ts'
import {
  addPartitions,
  alterTopic,
  createTopic,
  deleteTopic,
  endRemoval,
  listRemovals,
  listTopics,
  resizeRanges,
} from '../../../src/wire/native/topics.ts'
import {
  abortHangingTransaction,
  abortTransaction,
  commitTransactionOffsets,
  endTransaction,
  initTransactions,
  listTransactions,
} from '../../../src/wire/native/transactions.ts'
import { connectionOf, login, outcomeOf } from '../../support/access.ts'
import { gzipBatch } from '../../support/batches.ts'
import { secured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { securedKafka } from './kafka-support.ts'
import { checkOperation, type MatrixCase, NAME, type Target } from './matrix.ts'
import { beginTransaction } from './transaction-support.ts'

interface Case extends MatrixCase<BrokerConnection> {
  /** Sent by the administrator before each attempt. */
  readonly after?: OperationName
  /** The transactional id NAME has an open transaction on the topic before each attempt. */
  readonly inTransaction?: true
}

function raise(code: ErrorCode | undefined): void {
  if (code !== undefined) throw new EastGuardError(code, 'reported inside the response')
}

function needing<Request, Response>(
  needs: Case['needs'],
  message: Message<Request, Response>,
  request: (target: Target) => NoInfer<Request>,
  errorIn?: (response: Response) => ErrorCode | undefined,
): Case {
  return {
    needs,
    send: (connection, target) =>
      outcomeOf(
        connection
          .request(message, request(target), 20_000)
          .then((response) => raise(errorIn?.(response))),
      ),
  }
}

const partitionError = ({
  partitions,
}: {
  partitions: readonly { error: ErrorCode | undefined }[]
}) => partitions[0]?.error
const deniedUnless = (isListed: boolean) => (isListed ? undefined : 'NOT_AUTHORIZED')

/** Partition 0, with the fields of all requests. */
const first = ({ topicId }: Target) => [
  {
    topicId,
    partition: 0,
    offset: 0,
    maxBytes: 1000,
    at: AT_LATEST,
    fromSegment: 0,
    epoch: 1,
    metadata: '',
  },
]
const onFirst = (t: Target) => ({ partitions: first(t) })
const streamOfFirst = (t: Target) => ({ creditBytes: 1000, keySpan: undefined, ...onFirst(t) })

/** The broker has no object store. */
function aboutBackups<Request, Response>(
  message: Message<Request, Response>,
  request: NoInfer<Request>,
  allowed: ErrorCode = 'OBJECT_STORE_MISCONFIGURED',
): Case {
  return { ...needing(['admin cluster'], message, () => request), allowed }
}

/** No broker has this node id. */
const UNKNOWN_JOB = { broker: nodeId('0'.repeat(32)), token: NAME }

const name = NAME
const group = NAME
const MEMBER: Case['needs'] = ['consume group', 'consume topic']

function produce(connection: BrokerConnection, { topicId }: Target): Promise<string> {
  const slot = { topicId, partition: 0, leastKeyHash: 0, greatestKeyHash: 0, batch: gzipBatch() }
  const response = new Promise<Uint8Array>((onResponse, onFailure) => {
    connection.call(produceFrame(1, 0, 255, 5000, [slot]), 10_000, { onResponse, onFailure })
  })
  return outcomeOf(
    response.then((frame) =>
      readProduced(frame).map((each) => raise('error' in each ? each.error : undefined)),
    ),
  )
}

const UNKNOWN_PRODUCER = { transactionalId: NAME, producerId: 2 ** 50, epoch: 0 }

const CASES: Partial<Record<OperationName, Case>> = {
  CREATE_TOPIC: {
    ...needing(['create topic'], createTopic, () => ({
      name,
      token: '0'.repeat(32),
      ifNotExists: false,
      policy: {},
    })),
    allowed: 'TOPIC_EXISTS',
  },
  DESCRIBE_SCHEDULES: needing(['consume topic'], describeSchedules, () => ({
    topic: name,
    upcoming: 1,
  })),
  LIST_SCHEDULES: needing(['consume topic'], listSchedules, () => ({
    topic: name,
    idPrefix: '',
    from: 0,
    limit: 1,
  })),
  FIND_CANCEL_OUTCOMES: needing(['produce topic'], findCancelOutcomes, () => ({
    topic: name,
    offsets: [0],
  })),
  LIST_REMOVALS: needing(['describe topic'], listRemovals, () => ({ topic: name, after: '' })),
  END_REMOVAL: {
    ...needing(['delete topic'], endRemoval, ({ topicId }) => ({
      topic: name,
      topicId,
      kind: 'deletion' as const,
      deadlineMs: 0,
      outcome: 'purge' as const,
    })),
    allowed: 'NO_PENDING_REMOVAL',
  },
  DELETE_TOPIC: needing(['delete topic'], deleteTopic, () => ({ name })),
  DELETE_RECORDS: needing(['delete topic'], deleteRecords, (t) => ({ ...t, partitions: first(t) })),
  ALTER_TOPIC: needing(['reshape topic'], alterTopic, () => ({
    name,
    changes: { tier: 'low' as const },
  })),
  ADD_PARTITIONS: needing(['reshape topic'], addPartitions, () => ({ name, partitions: 3 })),
  COMPACT_TOPIC: {
    ...needing(['reshape topic'], compactTopic, (t) => ({ ...t, endOffsets: [] })),
    allowed: 'INVALID_POLICY',
  },
  RESIZE_RANGES: needing(['reshape topic'], resizeRanges, () => ({
    topic: name,
    change: { kind: 'split' as const, range: 0 },
  })),
  DESCRIBE_TOPICS: needing(
    ['describe topic'],
    describeTopics,
    () => ({ names: [name], brief: false }),
    ({ topics }) => topics.find((each) => 'error' in each)?.error,
  ),
  AWAIT_ROUTES: needing(['describe topic'], awaitRoutes, ({ topicId }) => ({
    topics: [{ name, topicId, version: -1 }],
  })),
  AWAIT_BROKER_DOWN: needing([], awaitBrokerDown, ({ nodeId }) => ({ nodeId })),
  LIST_TOPICS: needing(
    ['describe topic'],
    listTopics,
    () => ({ after: '', limit: 9 }),
    ({ topics }) => deniedUnless(topics.length > 0),
  ),
  PRODUCE: { needs: ['produce topic'], send: produce },
  ALLOCATE_PRODUCER_ID: needing([], allocateProducerId, () => ({})),
  FETCH: needing(
    ['consume topic'],
    fetch,
    (t) => ({ maxWaitMs: 0, minBytes: 0, maxBytes: 1000, partitions: first(t) }),
    partitionError,
  ),
  CONSUME: needing(['consume topic'], consume, streamOfFirst, partitionError),
  LIST_OFFSETS: needing(['describe topic'], listOffsets, onFirst, partitionError),
  CONSUME_UNCOMMITTED: needing(
    ['consume topic'],
    consumeUncommitted,
    streamOfFirst,
    partitionError,
  ),
  LIST_UNCOMMITTED_OFFSETS: needing(
    ['describe topic'],
    listUncommittedOffsets,
    onFirst,
    partitionError,
  ),
  LIST_RECORD_ENDS: needing(['describe topic'], listRecordEnds, onFirst, partitionError),
  RESUME_SEARCH: needing(
    ['describe topic'],
    resumeSearch,
    (t) => ({ partitions: first(t).map((each) => ({ ...each, at: 1 })) }),
    partitionError,
  ),

  DESCRIBE_CLUSTER: needing([], describeCluster, () => ({})),
  LIST_ALERTS: needing([], listAlerts, () => ({})),
  RECOVER_AND_REPORT: {
    ...needing(['admin cluster'], recoverAndReport, ({ nodeId }) => ({
      brokers: [nodeId],
      dryRun: false,
    })),
    allowed: 'RECOVERY_REFUSED',
  },
  READ_ORPHANS: needing(['admin cluster'], readOrphans, () => ({
    broker: 0,
    segment: 0,
    entry: 0,
  })),
  RESUME_COLLECTION: needing(['admin cluster'], resumeCollection, () => ({})),
  DESCRIBE_CONFIG: needing([], config.describeConfig, () => ({})),
  ALTER_CONFIG: needing(['admin cluster'], config.alterConfig, () => ({
    changes: [{ key: 'log_level', value: undefined }],
  })),
  FINALIZE_UPGRADE: needing(['admin cluster'], config.finalizeUpgrade, () => ({ dryRun: false })),
  DESCRIBE_MARGIN: needing([], describeMargin, () => ({ stopping: [] })),
  DESCRIBE_PROCESSES: needing([], describeProcesses, () => ({})),
  DESCRIBE_CORES: needing([], describeCores, () => ({})),
  DESCRIBE_MOVES: needing([], describeMoves, () => ({})),
  DESCRIBE_EVENT_LOOPS: needing([], describeEventLoops, () => ({})),
  DESCRIBE_USAGE: needing([], describeUsage, () => ({})),
  SET_BROKER_ROLE: needing(['admin cluster'], setBrokerRole, ({ nodeId }) => ({
    nodeId,
    role: 'member' as const,
  })),
  DRAIN_BROKER: needing(['admin cluster'], drainBroker, ({ nodeId }) => ({
    nodeId,
    staying: ['0'.repeat(32) as typeof nodeId],
  })),
  LOCK_RESTARTS: needing(['admin cluster'], lockRestarts, () => ({ token: 't', origin: 'o' })),
  UNLOCK_RESTARTS: needing(['admin cluster'], unlockRestarts, () => ({ token: 't' })),
  SCRUB: needing(['admin cluster'], scrub, () => ({ scrubId: '1'.repeat(32), topic: '' })),
  FORCE_END: {
    ...needing(['admin cluster', 'delete topic'], forceEnd, () => ({
      topic: name,
      range: 0,
      segment: 1,
      end: 0,
    })),
    allowed: 'END_NOT_FORCED',
  },

  GROUP_PUBLISH: {
    ...needing(['consume group'], groupPublish, () => ({
      group,
      version: -1,
      previousHeartbeat: -1,
      message: { kind: 'heartbeat' as const, memberId: 1 },
    })),
    allowed: 'UNKNOWN_MEMBER',
  },
  GROUP_WATCH: needing(['describe group'], groupWatch, () => ({ group, version: -1 })),
  CLAIM_OFFSETS: needing(MEMBER, claimOffsets, (t) => ({ group, partitions: first(t) })),
  COMMIT_OFFSETS: {
    ...needing(MEMBER, commitOffsets, (t) => ({
      group,
      incarnation: 99,
      rewind: false,
      offsets: first(t),
    })),
    allowed: 'STALE_EPOCH',
    after: 'CLAIM_OFFSETS',
  },
  COMMIT_PROGRESS: {
    ...needing(MEMBER, commitProgress, (t) => ({
      group,
      incarnation: 99,
      rewind: false,
      offsets: first(t),
      progress: [],
    })),
    allowed: 'STALE_EPOCH',
    after: 'CLAIM_OFFSETS',
  },
  CLAIM_PROGRESS: needing(MEMBER, claimProgress, (t) => ({ group, partitions: first(t) })),
  FETCH_PROGRESS: needing(MEMBER, fetchProgress, (t) => ({ group, partitions: first(t) })),
  FETCH_RECORD_REQUESTS: needing(['consume group'], fetchRecordRequests, () => ({ group })),
  FIND_OUTPUTS: needing([...MEMBER, 'produce topic'], findOutputs, (t) => ({
    group,
    output: t.topicId,
    inputs: first(t),
  })),
  ADD_RECORD_REQUEST: {
    ...needing(MEMBER, addRecordRequest, ({ topicId }) => ({
      group,
      topicId,
      partition: 0,
      action: 'retry' as const,
      offset: 0,
    })),
    allowed: 'RECORD_NOT_WAITING',
    after: 'CLAIM_OFFSETS',
  },
  RESET_OFFSETS: needing(MEMBER, resetOffsets, (t) => ({
    group,
    kind: 'native' as const,
    offsets: first(t),
  })),
  FETCH_OFFSETS: {
    ...needing(['describe group'], fetchOffsets, () => ({ group, liveMembers: true })),
    after: 'RESET_OFFSETS',
  },
  DESCRIBE_PROGRESS_DETAILS: {
    ...needing(['describe group'], describeProgressDetails, () => ({ group })),
    after: 'RESET_OFFSETS',
  },
  DELETE_GROUP: {
    ...needing(['delete group'], deleteGroup, () => ({ group })),
    after: 'RESET_OFFSETS',
  },
  LIST_GROUPS: {
    ...needing(
      ['describe group'],
      listGroups,
      () => ({}),
      ({ groups }) => deniedUnless(groups.length > 0),
    ),
    after: 'RESET_OFFSETS',
  },

  INIT_TRANSACTIONS: {
    ...needing(['produce transactional-id', 'produce topic'], initTransactions, () => ({
      transactionalId: NAME,
      timeoutMs: 1000,
      resume: undefined,
    })),
    inTransaction: true,
  },
  COMMIT_TRANSACTION_OFFSETS: {
    ...needing([...MEMBER, 'produce transactional-id'], commitTransactionOffsets, (t) => ({
      producer: UNKNOWN_PRODUCER,
      group,
      incarnation: 99,
      rewind: false,
      offsets: first(t),
    })),
    allowed: 'UNKNOWN_TRANSACTIONAL_ID',
    after: 'CLAIM_OFFSETS',
  },
  END_TRANSACTION: {
    ...needing(['produce transactional-id', 'produce topic'], endTransaction, () => ({
      ...UNKNOWN_PRODUCER,
      commit: true,
    })),
    allowed: 'UNKNOWN_TRANSACTIONAL_ID',
    inTransaction: true,
  },
  LIST_TRANSACTIONS: {
    ...needing(
      ['describe transactional-id'],
      listTransactions,
      () => ({ logPartition: groupPartition(NAME), all: false }),
      ({ transactions }) => deniedUnless(transactions.length > 0),
    ),
    inTransaction: true,
  },
  ABORT_TRANSACTION: {
    ...needing(['produce transactional-id', 'produce topic'], abortTransaction, () => ({
      transactionalId: NAME,
    })),
    inTransaction: true,
  },
  START_BACKUP: aboutBackups(backups.startBackup, { token: NAME }),
  START_RESTORE: aboutBackups(backups.startRestore, {
    token: NAME,
    from: NAME,
    backupId: NAME,
    topic: NAME,
    newName: NAME,
    replicationFactor: 0,
  }),
  START_RESTORE_JOB: aboutBackups(backups.startRestoreJob, {
    token: NAME,
    from: NAME,
    backupId: NAME,
    topics: [NAME],
    newName: '',
    replicationFactor: 0,
    allowGaps: false,
    verifyOnly: true,
  }),
  DESCRIBE_BACKUP_OUTCOME: aboutBackups(
    backups.describeBackupOutcome,
    UNKNOWN_JOB,
    'CONNECTION_FAILED',
  ),
  DESCRIBE_BACKUPS: aboutBackups(backups.describeBackups, { from: NAME }),
  DESCRIBE_BACKUP_JOB: aboutBackups(backups.describeBackupJob, UNKNOWN_JOB, 'CONNECTION_FAILED'),
  CANCEL_BACKUP_JOB: aboutBackups(backups.cancelBackupJob, UNKNOWN_JOB, 'CONNECTION_FAILED'),
  DELETE_BACKUP: aboutBackups(backups.deleteBackup, { backupId: NAME }),
  DESCRIBE_REMOTE_STORAGE: needing(['describe topic'], backups.describeRemoteStorage, () => ({
    name,
  })),
  ABORT_HANGING_TRANSACTION: {
    ...needing(['admin cluster', 'delete topic'], abortHangingTransaction, ({ topicId }) => ({
      topicId,
      partition: 0,
    })),
    allowed: 'INVALID_TRANSACTION_STATE',
  },

  ALTER_ACCESS: needing(['admin cluster'], alterAccess, () => ({
    kind: 'createUser' as const,
    user: 'new',
    credentials: [],
  })),
  DESCRIBE_ACCOUNTS: needing(
    ['admin cluster'],
    describeAccounts,
    () => ({ after: '' }),
    ({ users }) => deniedUnless(users.length > 1),
  ),
  CHECK_ACCESS: needing(['admin cluster'], checkAccess, () => ({
    action: ADMINISTER,
    user: 'admin',
  })),
  WHOAMI: needing([], whoami, () => ({})),
}

/** The handshake, and frames about a CONSUME or PRODUCE that the same connection has sent. */
const WITHOUT_RESOURCE: readonly OperationName[] = [
  'HELLO',
  'AUTHENTICATE',
  'PRODUCE_PROGRESS',
  'CONSUME_CREDIT',
  'CONSUME_CLOSE',
  'CONSUME_DATA',
]

for (const operation of Object.keys(OPERATION) as OperationName[]) {
  if (WITHOUT_RESOURCE.includes(operation)) continue
  const setup = CASES[operation]?.inTransaction ? securedKafka() : secured(1)
  test(`${operation} is allowed only with its grants`, () =>
    simulate(setup, (cluster) => {
      const found = CASES[operation] ?? assert.fail(`${operation} has no case in the matrix`)
      const admin = connectionOf(cluster, login('admin'))
      const before = found.after && CASES[found.after]
      return checkOperation(
        cluster,
        (credentials) => connectionOf(cluster, credentials),
        found,
        found.inTransaction
          ? () => beginTransaction(cluster, NAME, NAME)
          : before && ((target) => before.send(admin, target)),
      )
    }))
}
