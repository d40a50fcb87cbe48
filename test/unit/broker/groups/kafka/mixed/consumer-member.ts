// A member with the consumer protocol. Like the Java client, it sends the fields that have changed, and
// all of them after an error. Its heartbeats go on while it releases partitions.

import {
  ASSIGNORS,
  type ConsumerHeartbeat,
  type HeartbeatAccepted,
  JOIN_EPOCH,
  LEAVE_EPOCH,
  type Refusal,
  STATIC_LEAVE_EPOCH,
} from '../../../../../../src/model/group/consumer-group.ts'
import type { TopicId } from '../../../../../../src/model/ids.ts'
import { GROUP } from './brokers.ts'
import { CONTEXT, keyOf, Member, POLL_MS, type Response, SESSION_MS } from './member.ts'

export class ConsumerMember extends Member {
  readonly isClassic = false
  private readonly assignor = ASSIGNORS[this.run.rng.below(3)] ?? null
  /** The fields that the coordinator is known to have, as JSON. */
  private readonly known = new Map<string, string>()
  /** Accepted heartbeats since the latest join. */
  private accepted: ConsumerHeartbeat[] = []

  async live(): Promise<void> {
    this.memberId = this.name
    await Promise.all([this.beat(), this.consume()])
  }

  private get isReleasing(): boolean {
    return [...this.claims.values()].some(({ isRevoked }) => isRevoked)
  }

  private async consume(): Promise<void> {
    while (this.state === 'running') {
      await this.poll()
      await this.sleep(POLL_MS)
    }
  }

  private async beat(): Promise<void> {
    while (this.state === 'running') {
      const wasReleasing = this.isReleasing
      const response = await this.send(this.epoch)
      const result = response?.result
      if (result?.status !== 'NONE') this.known.clear()
      if (result?.status === 'NONE')
        this.onAccepted(response as Response<HeartbeatAccepted>, wasReleasing)
      else if (result !== undefined) this.onRefused(result)
      await this.sleep(result?.status === 'NONE' && !result.isWaiting ? POLL_MS : POLL_MS / 4)
    }
    if (this.state === 'ended') return
    await this.release()
    await this.send(this.instance === null ? LEAVE_EPOCH : STATIC_LEAVE_EPOCH)
  }

  private async send(
    memberEpoch: number,
  ): Promise<Response<HeartbeatAccepted | Refusal> | undefined> {
    const { run, memberId, subscription } = this
    const claims = [...this.claims.values()]
    const owned = claims.map(({ topicId, partition }) => ({ topicId, partitions: [partition] }))
    const request = {
      group: GROUP,
      memberId,
      memberEpoch,
      groupInstanceId: this.instance,
      clientId: this.name,
      clientHost: 'host',
      sessionTimeoutMs: SESSION_MS,
      rebalanceTimeoutMs: this.ifChanged('rebalance', run.rebalanceMs) ?? -1,
      rackId: null,
      topics: this.ifChanged('topics', subscription.topics),
      pattern: this.ifChanged('pattern', subscription.pattern),
      assignor: this.ifChanged('assignor', this.assignor),
      owned: this.ifChanged('owned', owned),
    }
    const keys = request.owned === null ? '' : ` [${claims.map(({ key }) => key).join(' ')}]`
    const response = await this.call(
      `heartbeat@${memberEpoch}${keys}`,
      (api) => api.consumerHeartbeat(CONTEXT, request),
      memberEpoch === JOIN_EPOCH,
    )
    if (memberEpoch === JOIN_EPOCH) this.accepted = []
    else if (response?.result.status === 'NONE') this.accepted.push(request)
    return response
  }

  private ifChanged<T>(field: string, value: T): T | null {
    const [before, now] = [this.known.get(field), JSON.stringify(value)]
    this.known.set(field, now)
    return before === now ? null : value
  }

  private onAccepted(
    { result, sentAtMs, answeredAtMs }: Response<HeartbeatAccepted>,
    wasReleasing: boolean,
  ): void {
    const { run, claims, epoch } = this
    if (result.memberEpoch < epoch)
      run.violation(`the epoch of ${this.name} falls from ${epoch} to ${result.memberEpoch}`)
    this.epoch = result.memberEpoch
    this.renewedAtMs = sentAtMs
    const assigned = result.assignment?.flatMap(({ topicId, partitions }) =>
      partitions.map((partition) => ({
        topic: run.topics.nameOf(topicId),
        topicId: topicId as TopicId,
        partition,
      })),
    )
    const keys = new Set(assigned?.map(keyOf) ?? claims.keys())
    const lost = [...claims.values()].filter(({ key, isRevoked }) => !keys.has(key) && !isRevoked)
    this.release(lost).catch((error: unknown) => run.fail(error))
    if (!wasReleasing && !this.isReleasing) this.settledAtMs = sentAtMs
    const gained = assigned?.filter((each) => !claims.has(keyOf(each))) ?? []
    for (const partition of gained) this.take(partition, answeredAtMs)
    if (lost.length > 0 && run.isFaulty(8)) void this.repeatOlderThan(epoch)
  }

  /** A heartbeat from before a revocation must not count as its acknowledgement. */
  private async repeatOlderThan(epoch: number): Promise<void> {
    const { run, name } = this
    const old = this.accepted.findLast(({ memberEpoch }) => memberEpoch < epoch)
    if (old === undefined) return
    run.count('stale heartbeats')
    const result = await this.deliver(`late heartbeat@${old.memberEpoch}`, (api) =>
      api.consumerHeartbeat(CONTEXT, { ...old, owned: old.owned ?? [] }),
    )
    if (result?.status === 'NONE')
      run.violation(
        `${name} has epoch ${epoch}, but a heartbeat with ${old.memberEpoch} is accepted`,
      )
  }

  private onRefused({ status, message }: Refusal): void {
    const { run, epoch } = this
    // The Java client exits, and is started again.
    if (status === 'UNRELEASED_INSTANCE_ID') return
    if (epoch === JOIN_EPOCH) run.violation(`${this.name} cannot join: ${message}`)
    run.history.onFenced(this, status)
    this.drop()
    this.epoch = JOIN_EPOCH
    if (status === 'FENCED_INSTANCE_ID' || status === 'GROUP_ID_NOT_FOUND') this.state = 'ended'
  }
}
