// Fencing for named producers. The offset store keeps one registration per name and topic, as the
// commit of partition 0 in the group `producer:<name>`. Its offset is a generation, and the name
// belongs to the registration with the highest one. Claim and commit form a compare-and-set.
//
// Every request is preceded by a check of the owner. A successor also reuses the producer id with a
// higher epoch, so leaders reject a delayed request once the successor has written the partition.

import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, deadlineIn } from '../../base/timing.ts'
import { PRODUCER_GROUP_PREFIX } from '../../model/group/name.ts'
import type { TopicId } from '../../model/ids.ts'
import { allocateProducerId } from '../../wire/native/records.ts'
import type { Cluster } from '../network/cluster.ts'
import { claimOffsets, commitOffsets, fetchOffsets } from '../offsets/committed.ts'
import type { ProducerIdentity } from './batch.ts'
import { EPOCH_MAX } from './partition-queue.ts'
import type { FencedIdentity } from './sender.ts'

/** A generation is a round number times this, plus a random part that breaks ties. */
const ROUND = 2 ** 28

export class ProducerName implements FencedIdentity {
  private readonly cluster: Cluster
  private readonly name: string
  private readonly group: string
  /** Distinguishes this producer from others of the same name. */
  private readonly instance: string
  private readonly identities = new Map<TopicId, Promise<ProducerIdentity>>()
  private registered = false
  /** The generations that it took over from. They are the highest again if its own topics are deleted. */
  private superseded: readonly number[] = []
  private fenced = false
  private round = 0
  private lastRegistration: Promise<unknown> = Promise.resolve()
  private lastCheck: Promise<unknown> = Promise.resolve()
  private nextCheck: Promise<unknown> | undefined

  constructor(cluster: Cluster, name: string) {
    const { random } = cluster.ports
    this.cluster = cluster
    this.name = name
    this.group = PRODUCER_GROUP_PREFIX + name
    this.instance = [random.float(), random.float()]
      .map((part) => part.toString(36).slice(2))
      .join('')
  }

  /** `renew` takes a new epoch, after a sequence gap. Rejects with PRODUCER_FENCED. */
  identity(topicId: TopicId, renew: boolean): Promise<ProducerIdentity> {
    const known = this.identities.get(topicId)
    if (known !== undefined && !renew) return known
    const identity = this.lastRegistration.then(() => this.register(topicId))
    this.identities.set(topicId, identity)
    this.lastRegistration = identity.catch(() => this.identities.delete(topicId))
    return identity
  }

  forget(topicId: TopicId): void {
    this.identities.delete(topicId)
  }

  /** Checks the owner with a read that starts after this call. Calls settle in order. */
  confirm(): Promise<unknown> {
    if (this.nextCheck !== undefined) return this.nextCheck
    const check = this.lastCheck.then(() => {
      this.nextCheck = undefined
      return this.checkOwner(this.deadline())
    })
    this.nextCheck = check
    this.lastCheck = check.catch(() => undefined)
    return check
  }

  /** Returns the stored generations, highest first. */
  private async checkOwner(deadline: Deadline): Promise<number[]> {
    const { registered } = this
    const stored = await fetchOffsets(this.cluster, this.group, deadline)
    const all = stored?.offsets.toSorted((a, b) => b.offset - a.offset) ?? []
    const latest = all.find(({ offset }) => !this.superseded.includes(offset))
    if (registered && latest !== undefined && !latest.metadata.endsWith(` ${this.instance}`))
      this.fenced = true
    if (this.fenced)
      throw new EastGuardError(
        'PRODUCER_FENCED',
        `a newer producer has taken the name '${this.name}'`,
        {
          hint: 'close this producer; producers that run at the same time need different names',
        },
      )
    return all.map(({ offset }) => offset)
  }

  private async register(topicId: TopicId): Promise<ProducerIdentity> {
    const { cluster, group } = this
    const deadline = this.deadline()
    const generations = await this.checkOwner(deadline)
    if (!this.registered) this.superseded = generations
    const current = Math.floor((generations[0] ?? 0) / ROUND)
    // A takeover skips a round, so that it outranks a concurrent renewal by the old owner.
    this.round = Math.max(this.round, current) + (this.registered ? 1 : 2)
    const epoch = this.round * ROUND + Math.floor(cluster.ports.random.float() * ROUND)
    const slot = { topicId, partition: 0, epoch }
    try {
      const { incarnation, offsets } = await claimOffsets(
        cluster,
        { group, partitions: [slot] },
        deadline,
      )
      await this.checkOwner(deadline)
      const identity =
        successorOf(offsets[0]?.metadata ?? '') ??
        (await cluster.call('getting a producer id', allocateProducerId, {}, deadline))
      const metadata = `${identity.producerId} ${identity.epoch} ${this.instance}`
      const commit = { ...slot, offset: epoch, metadata }
      await commitOffsets(
        cluster,
        { group, incarnation, rewind: false, offsets: [commit] },
        deadline,
      )
      this.registered = true
      return identity
    } catch (cause) {
      if (!(cause instanceof EastGuardError) || cause.code !== 'STALE_EPOCH') throw cause
      const message = `another producer is registering the name '${this.name}'`
      throw new EastGuardError('STALE_EPOCH', message, { cause, retriable: true })
    }
  }

  private deadline(): Deadline {
    return deadlineIn(this.cluster.ports.clock, this.cluster.settings.requestTimeoutMs)
  }
}

/** Undefined if there is no registration, or its epochs are used up. */
function successorOf(registration: string): ProducerIdentity | undefined {
  const [, id, epoch] = /^(\d{1,16}) (\d+) /.exec(registration) ?? []
  return Number(epoch) < EPOCH_MAX
    ? { producerId: Number(id), epoch: Number(epoch) + 1 }
    : undefined
}
