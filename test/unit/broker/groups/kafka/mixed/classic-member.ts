// A member with the classic protocol, which rebalances eagerly or cooperatively.

import type { GroupStatus, JoinResult } from '../../../../../../src/model/group/kafka-group.ts'
import type { GroupMember } from '../../../../../../src/model/group/summary.ts'
import { encode } from '../../../../../../src/wire/kafka/codec.ts'
import {
  assignedTopics,
  decodeSubscription,
  encodeAssignment,
} from '../../../../../../src/wire/kafka/consumer-protocol.ts'
import { KafkaWriter } from '../../../../../../src/wire/kafka/primitives.ts'
import { joinRequest } from '../../../../core/kafka-group/requests.ts'
import { GROUP } from './brokers.ts'
import { CONTEXT, keyOf, Member, POLL_MS, type Response, SESSION_MS } from './member.ts'
import type { Topic } from './topics.ts'

const SUBSCRIPTION = {
  version: 'int16',
  topics: 'string[]',
  userData: 'bytes?',
  owned: ['[]', { topic: 'string', partitions: 'int32[]' }],
} as const

type Joined = Extract<JoinResult, { status: 'NONE' }>
type Assignment = GroupMember['assignment']

export function subscriptionOf(topics: readonly string[], owned: Assignment): Uint8Array {
  const w = new KafkaWriter()
  encode(w, SUBSCRIPTION, 0, { version: 1, topics, owned })
  return w.finish()
}

export class ClassicMember extends Member {
  readonly isClassic = true
  /** Whether its latest join made it the leader, which only a classic group has. */
  isLeader = false
  private readonly isEager = this.run.rng.below(3) === 0
  private mustJoin = true
  private joinedWith = this.subscription
  /** How many topic changes the leader's assignment covers. */
  private assignedAt = 0

  async live(): Promise<void> {
    while (this.state === 'running') {
      const isOutdated = this.isLeader && this.assignedAt !== this.run.topics.changes.length
      if (isOutdated || this.joinedWith !== this.subscription) this.mustJoin = true
      const status = await (this.mustJoin ? this.join() : this.beat())
      if (status !== undefined && status !== 'NONE') this.onRefused(status)
      await this.sleep(this.mustJoin ? POLL_MS / 4 : POLL_MS)
    }
    if (this.state === 'ended') return
    await this.release()
    const members = [this.identity]
    if (this.instance === null)
      await this.call('leave', (api) => api.leave(CONTEXT, { group: GROUP, members }))
  }

  private get identity() {
    const { memberId, instance, epoch } = this
    return { group: GROUP, memberId, groupInstanceId: instance, generationId: epoch }
  }

  private onRefused(status: GroupStatus): void {
    this.mustJoin = true
    if (!['UNKNOWN_MEMBER_ID', 'ILLEGAL_GENERATION', 'FENCED_INSTANCE_ID'].includes(status)) return
    if (this.claims.size > 0) this.run.history.onFenced(this, status)
    this.drop()
    if (status === 'UNKNOWN_MEMBER_ID') this.memberId = ''
    if (status === 'FENCED_INSTANCE_ID') this.state = 'ended'
  }

  private async beat(): Promise<GroupStatus | undefined> {
    this.followRecreatedTopics()
    await this.poll()
    const { identity } = this
    const response = await this.call(`heartbeat@${this.epoch}`, (api) =>
      api.heartbeat(CONTEXT, identity),
    )
    if (response?.result === 'NONE') this.settledAtMs = response.sentAtMs
    if (response?.result === 'NONE' || response?.result === 'REBALANCE_IN_PROGRESS')
      this.renewedAtMs = response.sentAtMs
    return response?.result
  }

  /** It fetches by name. */
  private followRecreatedTopics(): void {
    for (const claim of Array.from(this.claims.values())) {
      const { topic, partition, grantedAtMs } = claim
      const { topicId = claim.topicId } = this.run.topics.current.get(topic) ?? {}
      if (topicId === claim.topicId) continue
      this.drop([claim])
      this.take({ topic, topicId, partition }, grantedAtMs)
    }
  }

  private async join(): Promise<GroupStatus | undefined> {
    if (this.isEager) await this.release()
    this.joinedWith = this.subscription
    const claims = [...this.claims.values()]
    const owned = claims.map(({ topic, partition }) => ({ topic, partitions: [partition] }))
    const request = joinRequest({
      ...this.identity,
      clientId: this.name,
      sessionTimeoutMs: SESSION_MS,
      rebalanceTimeoutMs: this.run.rebalanceMs,
      initialDelayMs: 300,
      // Without this step, a lost response leaves a member behind that delays the others.
      requiresMemberId: this.run.history.forbidsFencing || this.run.rng.below(2) === 0,
      canSkipAssignment: this.run.rng.below(2) === 0,
      protocols: [{ name: 'sticky', metadata: subscriptionOf(this.subscription.topics, owned) }],
    })
    const response = await this.call(
      `join [${claims.map(({ key }) => key).join(' ')}]`,
      async (api) => {
        const result = await api.join(CONTEXT, request)
        // Recorded now, because a paused member reads its response after later ones were issued.
        if (result.status === 'NONE')
          this.run.history.onJoined(this, result.generationId, result.memberId)
        return result
      },
      this.memberId === '',
    )
    // A coordinator accepts a removed member as a new one, so only the member can notice this.
    if (this.hasLapsed) this.drop()
    this.memberId = response?.result.memberId ?? this.memberId
    if (response?.result.status !== 'NONE') return response?.result.status
    return await this.sync(response.result)
  }

  private async sync(joined: Joined): Promise<GroupStatus | undefined> {
    this.epoch = joined.generationId
    this.isLeader = joined.leader === joined.memberId
    this.assignedAt = -1
    const assignments = this.isLeader && !joined.skipAssignment ? this.assign(joined) : []
    const request = { ...this.identity, protocolType: null, protocolName: null, assignments }
    const response = await this.call(`sync@${this.epoch}`, (api) => api.sync(CONTEXT, request))
    if (response?.result.status !== 'NONE') return response?.result.status
    await this.onAssigned({ ...response, result: assignedTopics(response.result.assignment) })
    return 'NONE'
  }

  private async onAssigned({
    result,
    sentAtMs,
    answeredAtMs,
  }: Response<Assignment>): Promise<void> {
    const { claims, run } = this
    if (this.hasLapsed) this.drop()
    this.followRecreatedTopics()
    const assigned = result.flatMap(({ topic, partitions }) => {
      const { topicId } = run.topics.changes.findLast(({ name }) => name === topic) as Topic
      return partitions.map((partition) => ({ topic, topicId, partition }))
    })
    const keys = new Set(assigned.map(keyOf))
    const lost = [...claims.values()].filter(({ key }) => !keys.has(key))
    run.trace(`${this.name}: is assigned [${[...keys].join(' ')}]`)
    this.renewedAtMs = sentAtMs
    this.mustJoin = lost.length > 0
    if (!this.mustJoin) this.settledAtMs = sentAtMs
    for (const each of assigned) if (!claims.has(keyOf(each))) this.take(each, answeredAtMs)
    await this.release(lost)
  }

  /** A partition moves only in the round after its owner has given it up. */
  private assign({ members }: Joined): { memberId: string; assignment: Uint8Array }[] {
    const { topics } = this.run
    const shares = members
      .toSorted((a, b) => (a.memberId < b.memberId ? -1 : 1))
      .map(({ memberId, metadata }) => ({
        memberId,
        subscription: decodeSubscription(metadata),
        assigned: [] as Assignment[number][],
      }))
    this.assignedAt = topics.changes.length
    for (const { name, partitions } of topics.current.values()) {
      const subscribers = shares.filter(({ subscription }) => subscription?.topics.includes(name))
      for (let partition = 0; partition < partitions && subscribers.length > 0; partition++) {
        const next = subscribers[partition % subscribers.length]
        const isHeld = shares.some(
          (share) =>
            share !== next &&
            share.subscription?.owned.some(
              (each) => each.topic === name && each.partitions.includes(partition),
            ),
        )
        if (isHeld) this.assignedAt = -1
        else next?.assigned.push({ topic: name, partitions: [partition] })
      }
    }
    return shares.map(({ memberId, assigned }) => ({
      memberId,
      assignment: encodeAssignment(assigned),
    }))
  }
}
