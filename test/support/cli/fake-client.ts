// An in-memory client with one record array per topic, for checking a command's requests and
// output.

import assert from 'node:assert/strict'
import { EastGuardError } from '../../../src/base/errors.ts'
import { policyArgument } from '../../../src/client/admin/arguments.ts'
import type {
  Admin,
  BrokerInfo,
  Client,
  ClientLog,
  ClusterInfo,
  Consumer,
  ConsumerBatch,
  ConsumerOptions,
  ConsumerRecord,
  CreateTopicOptions,
  ForceableEnd,
  PolicyChanges,
  Producer,
  ProducerOptions,
  ProducerRecord,
  RecordPlace,
} from '../../../src/client/api.ts'
import type { GroupConsumerOptions } from '../../../src/client/group/api.ts'
import { unknownGroup } from '../../../src/model/group/errors.ts'
import { type NodeId, topicId } from '../../../src/model/ids.ts'
import { NO_IMPACT } from '../../../src/model/plan/impact.ts'
import { LOST_SEALED, OFFSET_GAP } from '../../../src/model/segment/lost.ts'
import type { TopicView } from '../../../src/model/topic/metadata.ts'
import { POLICY_DEFAULTS, type TopicPolicy } from '../../../src/model/topic/policy.ts'
import { deferred } from '../time.ts'

function unknown(name: string): EastGuardError {
  return new EastGuardError('UNKNOWN_TOPIC', `there is no topic ${name}`)
}

const NOTHING_REMOVED = { impact: NO_IMPACT, undoWindowMs: 0 }

export class FakeClient implements Client {
  featureLevel = 6
  readonly topics: Map<string, TopicView> = new Map()
  readonly records: Map<string, ConsumerRecord[]> = new Map()
  readonly created: CreateTopicOptions[] = []
  readonly consumed: ConsumerOptions[] = []
  readonly producers: ProducerOptions[] = []
  closed = 0
  health: Pick<ClusterInfo, 'underReplicated' | 'unavailable' | 'issues'> = {
    underReplicated: 0,
    unavailable: 0,
    issues: [],
  }
  brokers: readonly BrokerInfo[] = []
  /** Of a topic that is made without a number of them. */
  replicas = 1
  replicaViews: (topic: TopicView) => ReadonlyMap<NodeId, TopicView> = () => new Map()
  readonly roles: string[] = []
  /** Of the last segment of any range; undefined: no end is to be forced. */
  forceable: ForceableEnd | undefined
  /** The end at which a segment is sealed instead of the forced one. */
  otherEnd: number | undefined
  readonly forced: string[] = []
  /** The brokers that keep records are away. */
  recordsAway = false
  /** What comes of every record that is sent, after a warning; undefined: it is stored. */
  refusal: EastGuardError | undefined
  log: ClientLog | undefined

  producer(options: ProducerOptions = {}): Producer {
    this.producers.push(options)
    const store = (record: ProducerRecord): RecordPlace => {
      if (this.refusal !== undefined) {
        this.log?.warn('still retrying')
        throw this.refusal
      }
      const list = this.records.get(record.topic)
      if (list === undefined) throw unknown(record.topic)
      const bytes = (data: string | Uint8Array | null | undefined): Uint8Array | null =>
        data === null || data === undefined ? null : Buffer.from(data)
      list.push({
        topic: record.topic,
        partition: 0,
        offset: list.length,
        timestamp: 1_700_000_000_000,
        key: bytes(record.key),
        value: bytes(record.value),
        headers: [],
      })
      return { partition: 0, offset: list.length - 1, timestamp: 1_700_000_000_000 }
    }
    return {
      send: async (record: ProducerRecord) => store(record),
      sendBatch: async (records: readonly ProducerRecord[]) => records.map(store),
      init: () => Promise.reject(new Error('the CLI runs no transactions')),
      transaction: () => Promise.reject(new Error('the CLI runs no transactions')),
      schedule: () => Promise.reject(new Error('the fake client has no schedules')),
      cancel: () => Promise.reject(new Error('the fake client has no schedules')),
      flush: async () => {},
      close: async () => {},
      [Symbol.asyncDispose]: async () => {},
    }
  }

  consumer(options: GroupConsumerOptions): never
  consumer(options: ConsumerOptions): Consumer
  consumer(given: ConsumerOptions | GroupConsumerOptions): Consumer {
    if ('group' in given) throw new Error('the fake client has no groups')
    const options = given
    this.consumed.push(options)
    const records = this.records
    const [closed, close] = deferred()
    async function* batches(): AsyncGenerator<ConsumerBatch> {
      const list = records.get(options.topic)
      if (list === undefined) throw unknown(options.topic)
      for (let at = 0; at < list.length; at += 2) {
        const part = list.slice(at, at + 2)
        const nextOffset = at + part.length
        yield {
          topic: options.topic,
          partition: 0,
          records: part,
          nextOffset,
          highWatermark: list.length,
        }
      }
      if (options.stopAtEnd !== true && options.idleTimeoutMs === undefined) await closed
    }
    return {
      batches,
      async *[Symbol.asyncIterator]() {
        for await (const batch of batches()) yield* batch.records
      },
      pause: () => {},
      resume: () => {},
      seek: () => {},
      position: () => undefined,
      partitions: () => [0],
      close: async () => close(),
      [Symbol.asyncDispose]: async () => close(),
    }
  }

  private known(): ForceableEnd {
    if (this.forceable !== undefined) return this.forceable
    throw new EastGuardError('END_NOT_FORCED', 'its end can be found without that')
  }

  table(): never {
    throw new Error('the fake client has no tables')
  }

  access(): never {
    throw new EastGuardError('AUTH_DISABLED', 'authentication is off on this broker')
  }

  pipeline(): never {
    throw new Error('the CLI runs no pipelines')
  }

  search(): never {
    throw new Error('the fake client cannot search')
  }

  admin(): Admin {
    const find = (name: string): TopicView => {
      const topic = this.topics.get(name)
      if (topic === undefined) throw unknown(name)
      return topic
    }
    return {
      createTopic: async (name, options = {}) => {
        this.created.push(options)
        const existing = this.topics.get(name)
        if (existing !== undefined) return { ...existing, created: false }
        const topic = makeTopic(name, {
          replicationFactor: this.replicas,
          ...policyArgument(options.policy ?? {}),
        })
        this.topics.set(name, topic)
        this.records.set(name, [])
        return { ...topic, created: true }
      },
      describeSchedules: async () => ({
        waiting: 0,
        recurring: 0,
        nextDueMs: null,
        lateMs: 0,
        upcoming: [],
      }),
      listSchedules: () => {
        throw new Error('the fake client has no schedules')
      },
      listRemovals: async () => ({ windowMs: 0, removals: [] }),
      undoRemoval: (topic) => Promise.reject(new EastGuardError('NO_PENDING_REMOVAL', topic)),
      purgeRemoval: (topic) => Promise.reject(new EastGuardError('NO_PENDING_REMOVAL', topic)),
      deleteTopic: (async (name: string, options?: { readonly dryRun?: boolean }) => {
        find(name)
        if (options?.dryRun) return NOTHING_REMOVED
        this.topics.delete(name)
        return undefined
      }) as Admin['deleteTopic'],
      alterTopic: (async (
        name: string,
        changes: PolicyChanges,
        options?: { readonly dryRun?: boolean },
      ) => {
        const topic = find(name)
        const altered = { ...topic, policy: { ...topic.policy, ...policyArgument(changes) } }
        if (options?.dryRun)
          return { ...NOTHING_REMOVED, policy: altered.policy, canRemoveRecords: true }
        this.topics.set(name, altered)
        return altered
      }) as Admin['alterTopic'],
      addPartitions: async (name, partitions) => {
        const topic = find(name)
        return { ...topic, policy: { ...topic.policy, partitions } }
      },
      compactTopic: () => Promise.reject(new Error('the fake client cannot compact')),
      deleteRecords: () =>
        Promise.reject<never>(new Error('the fake client cannot delete records')),
      describeTopic: async (name) => find(name),
      describeReplicas: async (topic) => this.replicaViews(topic),
      describeTopics: async () => [...this.topics.values()],
      listTopics: async () => [...this.topics.keys()].toSorted(),
      listGroups: async () => [],
      listReaders: async () => ({ groups: [], unavailable: [] }),
      describeGroup: (group) => Promise.reject(unknownGroup(group)),
      describeProgress: (group) => Promise.reject(unknownGroup(group)),
      retryAllRecords: (group) => Promise.reject(unknownGroup(group)),
      retryRecord: (group) => Promise.reject(unknownGroup(group)),
      giveUpRecord: (group) => Promise.reject(unknownGroup(group)),
      resetOffsets: (group) => Promise.reject(unknownGroup(group)),
      deleteGroup: (group) => Promise.reject(unknownGroup(group)),
      backup: () => Promise.reject(new Error('the fake client has no object store')),
      restore: () => Promise.reject(new Error('the fake client has no object store')),
      deleteBackup: () => Promise.reject(new Error('the fake client has no object store')),
      verifyBackup: () => assert.fail('not scripted'),
      listBackups: async () => [],
      describeRemoteStorage: async () => ({
        uploadedBytes: 0,
        uploadedSegments: 0,
        offloadedBytes: 0,
        offloadedSegments: 0,
        pendingBytes: 0,
        pendingSegments: 0,
        lagMs: 0,
      }),
      listTransactions: async () => [],
      abortTransaction: () => Promise.reject(new Error('the fake client has no transactions')),
      abortHangingTransaction: async (name, partition) => {
        find(name)
        return { firstOffset: 40 + partition }
      },
      describeCluster: async () => ({
        clusterId: '00',
        nodeId: '01',
        brokerVersion: '1',
        brokers: this.brokers,
        topics: this.topics.size,
        ranges: 0,
        segments: 0,
        shards: 1,
        shardsLed: 1,
        ...this.health,
        bytes: 0,
      }),
      listAlerts: async () => [],
      recoverMetadata: () => assert.fail('not faked'),
      readOrphanedRecords: () => assert.fail('not faked'),
      resumeCollection: () => assert.fail('not faked'),
      describeConfig: () => assert.fail('not faked'),
      alterConfig: () => assert.fail('not faked'),
      describeUpgrade: async () => ({
        featureLevel: this.featureLevel,
        brokers: [{ nodeNumber: 1, version: '0.6.0', supportedLevel: this.featureLevel }],
      }),
      finalizeUpgrade: () => assert.fail('not faked'),
      describeMargin: () => Promise.reject(new EastGuardError('TIMEOUT', 'not faked')),
      describeProcesses: async () => [],
      describeCores: async () => [],
      describeMoves: async () => ({
        bytesLeft: 0,
        bytesPerSecond: 0,
        bytesWithoutRoom: 0,
        shortfalls: [],
      }),
      describeEventLoops: async () => [],
      describeUsage: async () => [],
      setBrokerRole: async (_node, role) => {
        this.roles.push(role)
      },
      drainBroker: () => assert.fail('not faked'),
      lockRestarts: () => assert.fail('not faked'),
      unlockRestarts: () => assert.fail('not faked'),
      scrub: () => Promise.reject(new Error('scrub is tested against simulated brokers')),
      describeForcedEnd: async () => this.known(),
      splitRange: () => Promise.reject(new Error('not faked')),
      mergeRanges: () => Promise.reject(new Error('not faked')),
      forceEnd: async (name, number, { segment, end }) => {
        const known = this.known()
        this.forced.push(`${name}/${number}/${segment} at ${end}`)
        this.topics.set(name, succeeded(find(name), this.otherEnd ?? end))
        return known
      },
      listOffsets: async (name) => {
        if (this.recordsAway) throw new EastGuardError('NOT_LEADER', `the offsets of ${name}`)
        return [{ partition: 0, offset: this.records.get(name)?.length ?? 0, timestamp: -1 }]
      },
    }
  }

  async close(): Promise<void> {
    this.closed++
  }
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }
}

/** Each partition of a range has got as many offsets as the segment has entries. */
function succeeded(topic: TopicView, end: number): TopicView {
  const ranges = topic.ranges.map((range) => {
    const open = range.segments.at(-1)
    if (open === undefined) return range
    const { segment, firstOffsets } = open
    const next = firstOffsets.map((offset) => offset + end)
    const sealed = { ...open, state: 'sealed' as const, endEntry: end }
    const lost = { ...sealed, segment: segment + 1, firstOffsets: next, digest: LOST_SEALED }
    const afterGap = next.map((offset) => offset + OFFSET_GAP)
    const successor = { ...open, segment: segment + 2, firstOffsets: afterGap }
    return { ...range, segments: [...range.segments.slice(0, -1), sealed, lost, successor] }
  })
  return { ...topic, ranges }
}

function makeTopic(name: string, policy: Partial<TopicPolicy>): TopicView {
  return {
    name,
    topicId: topicId('0123456789abcdef0123456789abcdef'),
    policy: { ...POLICY_DEFAULTS, replicationFactor: 1, minInsyncReplicas: 1, ...policy },
    createdAtMs: 1_700_000_000_000,
    version: 1,
    ranges: [],
    logStartOffsets: [0],
  }
}
