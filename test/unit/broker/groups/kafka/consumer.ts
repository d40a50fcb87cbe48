// A simulated cooperative consumer, which checks the coordinator's guarantees on every response.

import assert from 'node:assert/strict'
import { requestContext } from '../../../../../src/broker/api.ts'
import type {
  GroupStatus,
  MemberRequest,
  SyncRequest,
} from '../../../../../src/model/group/kafka-group.ts'
import type { TopicId } from '../../../../../src/model/ids.ts'
import { joinRequest } from '../../../core/kafka-group/requests.ts'
import type { SimulatedCluster } from './cluster.ts'

export const PARTITIONS: readonly number[] = [0, 1, 2, 3, 4, 5, 6]
const TOPIC_ID = '1'.repeat(32) as TopicId
const CONTEXT = requestContext()

/** What all consumers of a run have seen. */
export class History {
  generation: number = 0
  commits: number = 0
  /** By generation and partition. */
  readonly owners: Map<string, string> = new Map()
  /** The member ids of each static instance, oldest first. */
  readonly instances: Map<string | null, Set<string>> = new Map()
}

export class SimulatedConsumer {
  isRunning: boolean = true
  owned: readonly number[] = []
  identity: MemberRequest
  private mustJoin = true
  private readonly cluster: SimulatedCluster
  private readonly history: History
  private readonly name: string

  constructor(
    cluster: SimulatedCluster,
    history: History,
    name: string,
    groupInstanceId: string | null,
  ) {
    this.cluster = cluster
    this.history = history
    this.name = groupInstanceId ?? name
    this.identity = { group: 'g', memberId: '', groupInstanceId, generationId: -1 }
  }

  async run(): Promise<void> {
    while (this.isRunning) {
      const status = await (this.mustJoin ? this.join() : this.poll())
      if (status === 'FENCED_INSTANCE_ID') this.isRunning = false
      if (status === 'UNKNOWN_MEMBER_ID') this.identity = { ...this.identity, memberId: '' }
      if (status === 'UNKNOWN_MEMBER_ID' || status === 'ILLEGAL_GENERATION') this.owned = []
      if (status !== undefined && status !== 'NONE') this.mustJoin = true
      await this.cluster.sleep(this.mustJoin ? 100 : 1500)
    }
  }

  async leave(): Promise<void> {
    this.isRunning = false
    await this.cluster.call((api) => api.leave(CONTEXT, { group: 'g', members: [this.identity] }))
  }

  private async join(): Promise<GroupStatus | undefined> {
    const { cluster, history } = this
    const request = joinRequest({
      ...this.identity,
      clientId: this.name,
      initialDelayMs: 300,
      requiresMemberId: cluster.rng.below(2) === 0,
      canSkipAssignment: cluster.rng.below(2) === 0,
      protocols: [{ name: 'cooperative', metadata: Uint8Array.from(this.owned) }],
    })
    const joined = await cluster.call((api) => api.join(CONTEXT, request))
    this.identity = { ...this.identity, memberId: joined?.memberId ?? request.memberId }
    if (joined?.status !== 'NONE') return joined?.status
    const { generationId, memberId, members } = joined
    assert.ok(
      generationId <= (cluster.state?.header.generation ?? 0),
      'a generation is stored before it is issued',
    )
    this.identity = { ...this.identity, generationId }
    history.generation = Math.max(history.generation, generationId)
    const instance = request.groupInstanceId
    if (instance !== null)
      history.instances.set(instance, new Set(history.instances.get(instance)).add(memberId))
    // A partition moves only in the round after its owner has given it up.
    const sorted = members.toSorted((a, b) => (a.memberId < b.memberId ? -1 : 1))
    const held = new Set(members.flatMap(({ metadata }) => [...metadata]))
    return this.sync(
      sorted.map((member, index) => ({
        memberId: member.memberId,
        assignment: Uint8Array.from(
          PARTITIONS.filter(
            (p) => p % members.length === index && (member.metadata.includes(p) || !held.has(p)),
          ),
        ),
      })),
    )
  }

  private async sync(assignments: SyncRequest['assignments']): Promise<GroupStatus | undefined> {
    const { identity, history, name } = this
    const synced = await this.cluster.call((api) =>
      api.sync(CONTEXT, { ...identity, protocolType: null, protocolName: null, assignments }),
    )
    if (synced?.status !== 'NONE') return synced?.status
    this.mustJoin = this.owned.some((partition) => !synced.assignment.includes(partition))
    this.owned = [...synced.assignment]
    for (const partition of this.owned) {
      const key = `${identity.generationId}/${partition}`
      assert.equal(
        history.owners.get(key) ?? name,
        name,
        'a partition has one owner per generation',
      )
      history.owners.set(key, name)
    }
    return 'NONE'
  }

  private poll(): Promise<GroupStatus | undefined> {
    const { cluster, history, identity, owned } = this
    const offsets = owned.map((partition) => ({
      topicId: TOPIC_ID,
      partition,
      offset: 1,
      metadata: '',
    }))
    return cluster.call(async (api) => {
      const latestId = [
        ...(history.instances.get(identity.groupInstanceId) ?? [identity.memberId]),
      ].at(-1)
      if (offsets.length > 0 && (await api.commit(CONTEXT, { ...identity, offsets })) === 'NONE') {
        assert.equal(identity.generationId, history.generation, 'an old generation cannot commit')
        assert.equal(identity.memberId, latestId, 'a replaced static member cannot commit')
        history.commits++
      }
      return api.heartbeat(CONTEXT, identity)
    })
  }
}
