// What members of both protocols share: their process, their connection, and consuming and committing.

import { EastGuardError } from '../../../../../../src/base/errors.ts'
import type { KafkaGroupsApi } from '../../../../../../src/broker/api/kafka-groups.ts'
import { requestContext } from '../../../../../../src/broker/api.ts'
import { positionOf } from '../../../../../../src/core/offsets/rules.ts'
import type { TopicId } from '../../../../../../src/model/ids.ts'
import { exempt } from '../../../../../../src/sim/checkers/exemptions.ts'
import { GROUP } from './brokers.ts'
import type { Run } from './run.ts'

export const CONTEXT = requestContext()
export const SESSION_MS = 10_000
export const POLL_MS = 1000

export interface Partition {
  readonly topic: string
  readonly topicId: TopicId
  readonly partition: number
}

/** One period in which a member believes that it owns a partition. */
export interface Claim extends Partition {
  readonly member: Member
  readonly key: string
  /** When the coordinator sent the assignment. */
  readonly grantedAtMs: number
  id: number
  position: number | undefined
  isRevoked: boolean
}

export interface Subscription {
  readonly topics: readonly string[]
  /** Classic members ignore it. */
  readonly pattern: string
}

export interface Response<T> {
  readonly result: T
  readonly sentAtMs: number
  readonly answeredAtMs: number
}

export abstract class Member {
  abstract readonly isClassic: boolean
  readonly name: string
  readonly instance: string | null
  readonly claims = new Map<string, Claim>()
  subscription: Subscription
  state: 'running' | 'closing' | 'ended' = 'running'
  pausedUntilMs = 0
  /** Until then, the application does not return from its revocation callback. */
  stuckUntilMs = 0
  protected readonly run: Run
  protected memberId = ''
  protected epoch = 0
  /** When it sent the latest request that renewed its session. */
  protected renewedAtMs = 0
  /** When it sent the latest request after which it had nothing to release and no need to rejoin. */
  protected settledAtMs = 0
  /** The latest time at which another member's join may take its instance id. */
  private replacedAtMs = -1

  constructor(run: Run, name: string, instance: string | null, subscription: Subscription) {
    this.run = run
    this.name = name
    this.instance = instance
    this.subscription = subscription
  }

  /** Whether the coordinator may have given its partitions away without its consent. */
  get hasLapsed(): boolean {
    const nowMs = this.run.nowMs()
    return exempt(
      'lapsed-member',
      nowMs >= this.renewedAtMs + SESSION_MS ||
        nowMs >= this.settledAtMs + this.run.rebalanceMs ||
        this.replacedAtMs >= this.renewedAtMs,
    )
  }

  /** Resolves once it has closed or failed. */
  abstract live(): Promise<void>

  subscribes(topic: string): boolean {
    const { topics, pattern } = this.subscription
    return topics.includes(topic) || (!this.isClassic && new RegExp(`^(${pattern})$`).test(topic))
  }

  consumes(topicId: TopicId, partition: number): boolean {
    const claim = this.claims.get(keyOf({ topicId, partition }))
    return claim?.position !== undefined && !claim.isRevoked
  }

  crash(): void {
    this.state = 'ended'
    this.pausedUntilMs = Infinity
  }

  protected async sleep(ms: number): Promise<void> {
    const { run } = this
    await run.sleep(ms)
    while (run.nowMs() < this.pausedUntilMs) {
      if (this.pausedUntilMs === Infinity) await new Promise(() => {})
      await run.sleep(this.pausedUntilMs - run.nowMs())
    }
  }

  /** Undefined if the request failed, its connection broke or its response was lost. */
  protected async call<T>(
    what: string,
    request: (api: KafkaGroupsApi) => Promise<T>,
    isJoin: boolean = false,
  ): Promise<Response<T> | undefined> {
    const { run } = this
    const sentAtMs = run.nowMs()
    await run.sleep(1 + run.rng.below(run.isFaulty() ? run.delayMsMax : 20))
    const replaceTwins = (withinMs: number): void => {
      for (const other of isJoin ? run.members : [])
        if (this.mayReplace(other))
          other.replacedAtMs = Math.max(other.replacedAtMs, run.nowMs() + withinMs)
    }
    replaceTwins(0)
    const pending = this.deliver(what, request).then((answer) => {
      // A join that the coordinator has failed may still be stored.
      replaceTwins(answer === undefined ? run.delayMsMax : 0)
      return answer
    })
    const result = run.isFaulty() ? undefined : await pending
    const answeredAtMs = run.nowMs()
    await this.sleep(1 + run.rng.below(20))
    if (result !== undefined && !run.isFaulty()) return { result, sentAtMs, answeredAtMs }
    run.trace(`${this.name}: no response to ${what}`)
    return undefined
  }

  protected async deliver<T>(
    what: string,
    request: (api: KafkaGroupsApi) => Promise<T>,
  ): Promise<T | undefined> {
    const { run } = this
    try {
      const result = await request(run.brokers.api)
      run.trace(`${this.name}: ${what} ->`, result)
      return result
    } catch (error) {
      if (!(error instanceof EastGuardError)) run.fail(error)
      return undefined
    }
  }

  protected take(partition: Partition, grantedAtMs: number, position?: number): void {
    const key = keyOf(partition)
    const claim = {
      ...partition,
      member: this,
      key,
      grantedAtMs,
      id: 0,
      position,
      isRevoked: false,
    }
    claim.id = this.run.history.onGranted(claim)
    this.claims.set(key, claim)
    this.run.history.checkSoleOwner(claim)
  }

  protected drop(claims: readonly Claim[] = [...this.claims.values()]): void {
    for (const claim of claims) {
      if (this.claims.get(claim.key) !== claim) continue
      this.claims.delete(claim.key)
      this.run.history.onMoved(claim, 'gives up')
    }
  }

  /** Stops consuming, commits, and gives the partitions up even if the commit fails. */
  protected async release(claims: readonly Claim[] = [...this.claims.values()]): Promise<void> {
    if (claims.length === 0) return
    for (const claim of claims) claim.isRevoked = true
    await this.sleep(Math.max(this.run.rng.below(1500), this.stuckUntilMs - this.run.nowMs()))
    await this.commit(claims)
    this.drop(claims)
  }

  /** Consumes one record of each partition, and commits. */
  protected async poll(): Promise<void> {
    await this.findPositions()
    const active = [...this.claims.values()].filter(({ isRevoked }) => !isRevoked)
    for (const claim of active)
      if (claim.position !== undefined) this.run.history.onConsumed(claim, claim.position++)
    await this.commit(active)
  }

  /** As in Kafka, a join takes an instance id from its owner unless both use the consumer protocol. */
  private mayReplace(other: Member): boolean {
    const isTwin = other !== this && this.instance !== null && other.instance === this.instance
    return isTwin && (this.isClassic || other.isClassic)
  }

  private async findPositions(): Promise<void> {
    const { run, memberId, epoch } = this
    const missing = [...this.claims.values()].filter(({ position }) => position === undefined)
    if (missing.length === 0) return
    const response = await this.call(`fetch@${epoch}`, async (api) => {
      const request = { group: GROUP, memberId, generationId: epoch }
      const status = await api.checkFetch(CONTEXT, request)
      if (status !== 'NONE') return status
      return missing.map((claim) => Math.max(0, positionOf(run.brokers.state, claim).offset))
    })
    const offsets = response?.result
    if (Array.isArray(offsets))
      for (const [i, claim] of missing.entries()) claim.position = offsets[i]
  }

  private async commit(claims: readonly Claim[]): Promise<void> {
    const { run, memberId, epoch } = this
    const offsets = claims.flatMap((claim) => {
      const { topicId, partition, position: offset, id } = claim
      const isOwned = this.claims.get(claim.key) === claim && offset !== undefined
      return isOwned ? { topicId, partition, offset, metadata: String(id) } : []
    })
    if (offsets.length === 0) return
    const send = async (api: KafkaGroupsApi): Promise<string> => {
      const staleness = run.history.staleness(this, epoch, memberId)
      const status = await api.commit(CONTEXT, {
        group: GROUP,
        memberId,
        groupInstanceId: this.instance,
        generationId: epoch,
        offsets,
        mayHaveMemberEpoch: !this.isClassic,
      })
      if (status === 'NONE' && staleness !== undefined)
        run.violation(`${this.name} commits with ${staleness}`)
      return status
    }
    if (run.isFaulty(2)) {
      const repeat = (): void => void this.deliver(`late commit@${epoch}`, send)
      run.world.clock.after(run.rng.below(2 * SESSION_MS), repeat)
    }
    await this.call(`commit@${epoch}`, send)
  }
}

export function keyOf({ topicId, partition }: Omit<Partition, 'topic'>): string {
  return `${Number(topicId)}/${partition}`
}
