// The largest request of every native operation. The type makes a new operation a compile error.

import { NATIVE_COSTS } from '../../../src/listeners/native/costs.ts'
import { GRANTS_PER_USER_MAX } from '../../../src/model/access/types.ts'
import { CONFIG_ENTRIES_MAX } from '../../../src/model/cluster/config.ts'
import { LOST_BROKERS_MAX } from '../../../src/model/cluster/recovery.ts'
import { GROUP_PARTITIONS_MAX } from '../../../src/model/group/membership.ts'
import { encodeProgress } from '../../../src/model/group/progress-codec.ts'
import { nodeId, topicId as toTopicId } from '../../../src/model/ids.ts'
import { REQUEST_PARTITIONS_MAX } from '../../../src/model/limits.ts'
import { CANCEL_OUTCOMES_MAX } from '../../../src/model/schedule/limits.ts'
import { PARTITIONS_MAX } from '../../../src/model/topic/policy.ts'
import * as access from '../../../src/wire/native/access.ts'
import * as backups from '../../../src/wire/native/backups.ts'
import * as cluster from '../../../src/wire/native/cluster.ts'
import * as config from '../../../src/wire/native/config.ts'
import {
  consume,
  consumeClose,
  consumeCredit,
  consumeUncommitted,
} from '../../../src/wire/native/consume.ts'
import { DESCRIBE_TOPICS_MAX, describeTopics } from '../../../src/wire/native/describe-topics.ts'
import { awaitBrokerDown, awaitRoutes } from '../../../src/wire/native/failover.ts'
import { fetch } from '../../../src/wire/native/fetch.ts'
import * as groups from '../../../src/wire/native/groups.ts'
import { requestFrame } from '../../../src/wire/native/header.ts'
import { hello } from '../../../src/wire/native/hello.ts'
import type { RequestType } from '../../../src/wire/native/message.ts'
import { OPERATION, type OperationName } from '../../../src/wire/native/operations.ts'
import { produceFrame } from '../../../src/wire/native/produce.ts'
import * as records from '../../../src/wire/native/records.ts'
import {
  readOrphans,
  recoverAndReport,
  resumeCollection,
} from '../../../src/wire/native/recovery.ts'
import * as schedules from '../../../src/wire/native/schedules.ts'
import * as topics from '../../../src/wire/native/topics.ts'
import * as transactions from '../../../src/wire/native/transactions.ts'
import { batchOf, slotOf } from '../../support/broker/raw-client.ts'
import { waitingAt } from '../../support/groups/progress.ts'
import { type Fixture, FULL_PARTITIONS, randomBatch, WIDE_PARTITIONS } from './fixture.ts'
import type { Load } from './flood.ts'

const GREETING = { versionMin: 1, versionMax: 1, clientName: 'flood', clusterId: '' }
const TEXT = 'x'.repeat(65_535)

type Variants = Record<string, () => Uint8Array>

function times<T>(length: number, item: (index: number) => T): T[] {
  return Array.from({ length }, (_, index) => item(index))
}

function frame<Request>(type: RequestType<Request>, request: NoInfer<Request>, id = 2): Uint8Array {
  return requestFrame(type, 1, id, request)
}

function one<Request>(type: RequestType<Request>, request: () => NoInfer<Request>): Variants {
  return { largest: () => frame(type, request()) }
}

function variantsOf({ topics: ids }: Fixture): Record<OperationName, Variants> {
  const { wide, full, sink, bomb, headers } = ids
  const partitions = <T>(item: (index: number) => T): T[] => times(REQUEST_PARTITIONS_MAX, item)
  const unread = partitions((i) => ({ topicId: full, partition: i % FULL_PARTITIONS, offset: 0 }))
  const idle = partitions((partition) => ({ topicId: wide, partition, offset: 0 }))
  const fetchOf = (positions: typeof idle): Uint8Array =>
    frame(fetch, {
      maxWaitMs: 3_600_000,
      minBytes: 1,
      maxBytes: 2 ** 32 - 1,
      partitions: positions.map((position) => ({ ...position, maxBytes: 2 ** 32 - 1 })),
    })
  const streamsOf = (positions: typeof idle): Uint8Array => {
    const request = { creditBytes: 2 ** 32 - 1, keySpan: undefined, partitions: positions }
    return Buffer.concat(times(1000, (i) => frame(consume, request, i + 2)))
  }
  const produce = (count: number, batch: Uint8Array, topicId = sink): Uint8Array =>
    Buffer.concat(
      produceFrame(
        1,
        2,
        255,
        60_000,
        times(count, () => slotOf(topicId, 0, batch)),
      ),
    )
  const seeks = (topicId: typeof bomb) =>
    partitions((i) => ({ topicId, partition: 0, at: 1000 - i }))
  const commits = (count: number, metadata: string) =>
    times(count, (i) => ({
      topicId: wide,
      partition: i % WIDE_PARTITIONS,
      offset: 0,
      metadata,
      epoch: 1,
    }))
  const group = 'group'
  const progressCommit = (count: number, keys: number): Uint8Array => {
    const { bytes } = encodeProgress(waitingAt(times(keys, (offset) => offset)))
    const commit = { group, incarnation: 1, rewind: true, offsets: commits(count, '') }
    return frame(groups.commitProgress, { ...commit, progress: times(count, () => bytes) })
  }
  return {
    HELLO: one(hello, () => GREETING),
    CONSUME_DATA: {
      largest: () => frame({ ...consumeClose, operation: OPERATION.CONSUME_DATA }, {}),
    },
    PRODUCE: {
      'large batches': () => produce(74, randomBatch(1_000_000)),
      'small batches': () => produce(REQUEST_PARTITIONS_MAX, batchOf(['x'])),
      'damaged batches': () => produce(REQUEST_PARTITIONS_MAX, new Uint8Array(61)),
    },
    FETCH: { records: () => fetchOf(unread), 'long poll': () => fetchOf(idle) },
    CONSUME: {
      records: () => streamsOf(unread.slice(0, FULL_PARTITIONS)),
      idle: () => streamsOf(idle),
    },
    CONSUME_CREDIT: one(consumeCredit, () => ({ bytes: 1 })),
    CONSUME_CLOSE: one(consumeClose, () => ({})),
    LIST_OFFSETS: {
      compressed: () => frame(records.listOffsets, { partitions: seeks(bomb) }),
      headers: () => frame(records.listOffsets, { partitions: seeks(headers) }),
    },
    LIST_RECORD_ENDS: one(records.listRecordEnds, () => ({
      partitions: times(REQUEST_PARTITIONS_MAX, () => ({ topicId: wide, partition: 0 })),
    })),
    LIST_UNCOMMITTED_OFFSETS: one(records.listUncommittedOffsets, () => ({
      partitions: unread.map((position) => ({ ...position, at: 0, fromSegment: 2 ** 40 })),
    })),
    CONSUME_UNCOMMITTED: one(consumeUncommitted, () => ({
      creditBytes: 1,
      keySpan: undefined,
      partitions: idle,
    })),
    RESUME_SEARCH: one(records.resumeSearch, () => ({
      partitions: unread.map((position) => ({ ...position, at: 0, fromSegment: 2 ** 40 })),
    })),
    PRODUCE_PROGRESS: one(records.produceProgress, () => ({ requestId: 1 })),
    ALLOCATE_PRODUCER_ID: one(records.allocateProducerId, () => ({})),
    DELETE_RECORDS: one(records.deleteRecords, () => ({ topicId: wide, partitions: idle })),
    COMPACT_TOPIC: one(records.compactTopic, () => ({
      topicId: wide,
      endOffsets: times(PARTITIONS_MAX, () => 0),
    })),
    CREATE_TOPIC: one(topics.createTopic, () => ({
      name: TEXT,
      token: '0'.repeat(32),
      ifNotExists: true,
      policy: {},
    })),
    DESCRIBE_SCHEDULES: one(schedules.describeSchedules, () => ({ topic: TEXT, upcoming: 1000 })),
    LIST_SCHEDULES: one(schedules.listSchedules, () => ({
      topic: TEXT,
      idPrefix: TEXT,
      from: 0,
      limit: 1000,
    })),
    FIND_CANCEL_OUTCOMES: one(schedules.findCancelOutcomes, () => ({
      topic: TEXT,
      offsets: times(CANCEL_OUTCOMES_MAX, () => 2 ** 40),
    })),
    LIST_REMOVALS: one(topics.listRemovals, () => ({ topic: '', after: TEXT })),
    END_REMOVAL: one(topics.endRemoval, () => ({
      topic: TEXT,
      topicId: sink,
      kind: 'deletion' as const,
      deadlineMs: 0,
      outcome: 'undo' as const,
    })),
    DELETE_TOPIC: one(topics.deleteTopic, () => ({ name: TEXT })),
    ALTER_TOPIC: one(topics.alterTopic, () => ({ name: 'wide', changes: { retentionMs: -1 } })),
    ADD_PARTITIONS: one(topics.addPartitions, () => ({
      name: 'wide',
      partitions: WIDE_PARTITIONS,
    })),
    RESIZE_RANGES: one(topics.resizeRanges, () => ({
      topic: 'wide',
      change: { kind: 'merge', left: 90, right: 91 } as const,
    })),
    LIST_TOPICS: one(topics.listTopics, () => ({ after: '', limit: topics.LIST_TOPICS_MAX })),
    DESCRIBE_TOPICS: {
      'one name': () => frame(describeTopics, { brief: false, names: ['wide'] }),
      'repeated names': () =>
        frame(describeTopics, { brief: false, names: times(DESCRIBE_TOPICS_MAX, () => 'wide') }),
      'unknown names': () =>
        frame(describeTopics, {
          brief: true,
          names: times(DESCRIBE_TOPICS_MAX, (i) => `${i}`.padEnd(1000, 'x')),
        }),
    },
    DESCRIBE_CLUSTER: one(cluster.describeCluster, () => ({})),
    RECOVER_AND_REPORT: one(recoverAndReport, () => ({
      brokers: Array.from({ length: LOST_BROKERS_MAX }, () => 'b'.repeat(4000)),
      dryRun: true,
    })),
    READ_ORPHANS: one(readOrphans, () => ({ broker: 0, segment: 0, entry: 0 })),
    RESUME_COLLECTION: one(resumeCollection, () => ({})),
    DESCRIBE_CONFIG: one(config.describeConfig, () => ({})),
    ALTER_CONFIG: one(config.alterConfig, () => ({
      changes: Array.from({ length: CONFIG_ENTRIES_MAX }, () => ({
        key: 'log_level',
        value: 'v'.repeat(10_000),
      })),
    })),
    FINALIZE_UPGRADE: one(config.finalizeUpgrade, () => ({ dryRun: true })),
    DESCRIBE_MARGIN: one(cluster.describeMargin, () => ({
      stopping: Array.from({ length: cluster.STOPPING_MAX }, () => nodeId('a'.repeat(32))),
    })),
    DESCRIBE_PROCESSES: one(cluster.describeProcesses, () => ({})),
    DESCRIBE_CORES: one(cluster.describeCores, () => ({})),
    DESCRIBE_MOVES: one(cluster.describeMoves, () => ({})),
    DESCRIBE_EVENT_LOOPS: one(cluster.describeEventLoops, () => ({})),
    DESCRIBE_USAGE: one(cluster.describeUsage, () => ({})),
    LIST_ALERTS: one(cluster.listAlerts, () => ({})),
    SET_BROKER_ROLE: one(cluster.setBrokerRole, () => ({
      nodeId: nodeId('ab'.repeat(16)),
      role: 'member' as const,
    })),
    AWAIT_ROUTES: one(awaitRoutes, () => ({
      topics: times(DESCRIBE_TOPICS_MAX, (i) => ({
        name: `topic-${i}`,
        topicId: toTopicId(i.toString(16).padStart(32, '0')),
        version: 0,
      })),
    })),
    AWAIT_BROKER_DOWN: one(awaitBrokerDown, () => ({ nodeId: nodeId('ab'.repeat(16)) })),
    DRAIN_BROKER: one(cluster.drainBroker, () => ({
      nodeId: nodeId('ab'.repeat(16)),
      staying: Array.from({ length: cluster.STOPPING_MAX }, () => nodeId('cd'.repeat(16))),
    })),
    LOCK_RESTARTS: one(cluster.lockRestarts, () => ({ token: TEXT, origin: TEXT })),
    UNLOCK_RESTARTS: one(cluster.unlockRestarts, () => ({ token: TEXT })),
    FORCE_END: one(cluster.forceEnd, () => ({ topic: TEXT, range: 0, segment: 0, end: 0 })),
    SCRUB: one(cluster.scrub, () => ({ scrubId: 'ab'.repeat(16), topic: 'full' })),
    GROUP_PUBLISH: one(groups.groupPublish, () => ({
      group,
      version: -1,
      previousHeartbeat: -1,
      message: {
        kind: 'release',
        memberId: 1,
        partitions: commits(GROUP_PARTITIONS_MAX, ''),
      } as const,
    })),
    GROUP_WATCH: one(groups.groupWatch, () => ({ group, version: 2 ** 40 })),
    CLAIM_OFFSETS: {
      distinct: () =>
        frame(groups.claimOffsets, { group, partitions: commits(WIDE_PARTITIONS, '') }),
      repeated: () =>
        frame(groups.claimOffsets, {
          group,
          partitions: times(PARTITIONS_MAX, () => ({ topicId: wide, partition: 0, epoch: 1 })),
        }),
    },
    COMMIT_OFFSETS: {
      partitions: () =>
        frame(groups.commitOffsets, {
          group,
          incarnation: 1,
          rewind: true,
          offsets: commits(PARTITIONS_MAX, ''),
        }),
      metadata: () =>
        frame(groups.commitOffsets, {
          group,
          incarnation: 1,
          rewind: true,
          offsets: commits(2000, 'm'.repeat(4096)),
        }),
    },
    COMMIT_PROGRESS: {
      partitions: () => progressCommit(50_000, 0),
      keys: () => progressCommit(8, 20_000),
    },
    CLAIM_PROGRESS: one(groups.claimProgress, () => ({
      group,
      partitions: commits(WIDE_PARTITIONS, ''),
    })),
    FETCH_PROGRESS: one(groups.fetchProgress, () => ({
      group,
      partitions: commits(WIDE_PARTITIONS, ''),
    })),
    FETCH_RECORD_REQUESTS: one(groups.fetchRecordRequests, () => ({ group })),
    FIND_OUTPUTS: one(groups.findOutputs, () => ({
      group,
      output: wide,
      inputs: commits(WIDE_PARTITIONS, ''),
    })),
    ADD_RECORD_REQUEST: one(groups.addRecordRequest, () => ({
      group: TEXT,
      topicId: wide,
      partition: 0,
      action: 'retry' as const,
      offset: 0,
    })),
    RESET_OFFSETS: one(groups.resetOffsets, () => ({
      group: 'other',
      kind: 'native' as const,
      offsets: commits(PARTITIONS_MAX, ''),
    })),
    DESCRIBE_PROGRESS_DETAILS: one(groups.describeProgressDetails, () => ({ group })),
    FETCH_OFFSETS: one(groups.fetchOffsets, () => ({ group, liveMembers: true })),
    DELETE_GROUP: one(groups.deleteGroup, () => ({ group: TEXT })),
    LIST_GROUPS: one(groups.listGroups, () => ({})),
    INIT_TRANSACTIONS: one(transactions.initTransactions, () => ({
      transactionalId: TEXT,
      timeoutMs: 1,
      resume: undefined,
    })),
    COMMIT_TRANSACTION_OFFSETS: one(transactions.commitTransactionOffsets, () => ({
      producer: { transactionalId: 'id', producerId: 1, epoch: 0 },
      group,
      incarnation: 1,
      rewind: true,
      offsets: commits(PARTITIONS_MAX, ''),
    })),
    END_TRANSACTION: one(transactions.endTransaction, () => ({
      transactionalId: TEXT,
      producerId: 1,
      epoch: 0,
      commit: true,
    })),
    START_BACKUP: one(backups.startBackup, () => ({ token: TEXT })),
    START_RESTORE: one(backups.startRestore, () => ({
      token: TEXT,
      from: TEXT,
      backupId: TEXT,
      topic: TEXT,
      newName: TEXT,
      replicationFactor: 0,
    })),
    START_RESTORE_JOB: one(backups.startRestoreJob, () => ({
      token: TEXT,
      from: TEXT,
      backupId: TEXT,
      topics: Array.from({ length: backups.RESTORED_NAMES_MAX }, () => 't'),
      newName: '',
      replicationFactor: 0,
      allowGaps: false,
      verifyOnly: true,
    })),
    DESCRIBE_BACKUP_OUTCOME: one(backups.describeBackupOutcome, () => ({
      broker: nodeId('0'.repeat(32)),
      token: TEXT,
    })),
    DESCRIBE_BACKUPS: one(backups.describeBackups, () => ({ from: TEXT })),
    DESCRIBE_BACKUP_JOB: one(backups.describeBackupJob, () => ({
      broker: nodeId('0'.repeat(32)),
      token: TEXT,
    })),
    CANCEL_BACKUP_JOB: one(backups.cancelBackupJob, () => ({
      broker: nodeId('0'.repeat(32)),
      token: TEXT,
    })),
    DELETE_BACKUP: one(backups.deleteBackup, () => ({ backupId: TEXT })),
    DESCRIBE_REMOTE_STORAGE: one(backups.describeRemoteStorage, () => ({ name: TEXT })),
    LIST_TRANSACTIONS: one(transactions.listTransactions, () => ({ logPartition: 0, all: true })),
    ABORT_TRANSACTION: one(transactions.abortTransaction, () => ({ transactionalId: TEXT })),
    ABORT_HANGING_TRANSACTION: one(transactions.abortHangingTransaction, () => ({
      topicId: wide,
      partition: 0,
    })),
    AUTHENTICATE: one(access.authenticate, () => ({
      mechanism: 'PLAIN',
      message: Buffer.from(TEXT),
    })),
    ALTER_ACCESS: one(access.alterAccess, () => ({
      kind: 'grant' as const,
      user: 'user',
      grants: times(
        GRANTS_PER_USER_MAX,
        () =>
          ({
            operation: 'produce',
            resource: 'topic',
            name: TEXT.slice(0, 1000),
            prefix: true,
          }) as const,
      ),
    })),
    DESCRIBE_ACCOUNTS: one(access.describeAccounts, () => ({ after: '' })),
    WHOAMI: one(access.whoami, () => ({})),
    CHECK_ACCESS: one(access.checkAccess, () => ({
      user: TEXT,
      action: { operation: 'produce', resource: 'topic', name: TEXT } as const,
    })),
  }
}

export function nativeLoads(fixture: Fixture): Load[] {
  const variants = variantsOf(fixture)
  return (Object.keys(OPERATION) as OperationName[]).flatMap((operation) => {
    if (operation !== 'PRODUCE' && operation !== 'CONSUME_DATA' && !(operation in NATIVE_COSTS))
      throw new Error(`${operation} has no cost`)
    return Object.entries(variants[operation]).map(([variant, requests]) => ({
      name: `${operation}, ${variant}`,
      listener: 'native' as const,
      greeting: frame(hello, GREETING, 1),
      requests,
    }))
  })
}
