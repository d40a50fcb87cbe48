// Checks what the members did. It uses their requests, the responses to them and what is
// stored, and nothing of the coordinator's memory.

import type { OffsetCommit } from '../../../../../../src/model/group/offsets.ts'
import { exempt } from '../../../../../../src/sim/checkers/exemptions.ts'
import type { Claim, Member } from './member.ts'
import type { Run } from './run.ts'

export class History {
  /** Set while nothing happens that may cost a member its place. */
  forbidsFencing = false
  /** Set while nothing happens that may change the assignment. */
  forbidsMoves = false
  /** The highest generation that a classic group has issued. */
  private generation = 0
  /** The member ids that a classic group has issued to each static instance, oldest first. */
  private readonly instances = new Map<string | null, Set<string>>()
  private readonly run: Run
  private readonly claims: Claim[] = []
  /** By topic id and partition: the offset after the last that any member consumed. */
  private readonly reached = new Map<string, number>()
  /** By topic id and partition. */
  private readonly committed = new Map<string, Set<Claim>>()

  constructor(run: Run) {
    this.run = run
  }

  /** Returns the number by which commits name the claim. */
  onGranted(claim: Claim): number {
    this.onMoved(claim, 'gets')
    return this.claims.push(claim) - 1
  }

  onJoined({ instance }: Member, generation: number, memberId: string): void {
    if (!this.isAllClassic) return
    if (generation > (this.run.brokers.state?.header.generation ?? 0))
      this.run.violation(`generation ${generation} is issued before it is stored`)
    this.generation = Math.max(this.generation, generation)
    if (instance !== null)
      this.instances.set(instance, new Set(this.instances.get(instance)).add(memberId))
  }

  /** Why a classic group must refuse a commit that arrives now, if it must. */
  staleness({ instance }: Member, generation: number, memberId: string): string | undefined {
    if (!this.isAllClassic) return undefined
    if (generation < this.generation) return `the old generation ${generation}`
    const latest = [...(this.instances.get(instance) ?? [memberId])].at(-1)
    return latest === memberId ? undefined : 'a replaced member id'
  }

  private get isAllClassic(): boolean {
    return this.run.members.every(({ isClassic }) => isClassic)
  }

  onMoved(claim: Claim, verb: string): void {
    const text = `${claim.member.name} ${verb} ${describe(claim)}`
    this.run.count('grants and releases')
    if (this.forbidsMoves) this.run.violation(`${text}, although the group has not changed`)
  }

  onFenced(member: Member, status: string): void {
    this.run.count('fenced members')
    if (this.forbidsFencing || !member.hasLapsed)
      this.run.violation(`${member.name} got ${status}, although it missed no deadline`)
  }

  /** A member that has crashed still counts, because the coordinator cannot know that it has. */
  checkSoleOwner(claim: Claim): void {
    if (claim.member.hasLapsed || this.isAmbiguous(claim)) return
    for (const member of this.run.members) {
      const other = member === claim.member ? undefined : member.claims.get(claim.key)
      if (other !== undefined && !member.hasLapsed && !this.isAmbiguous(other))
        this.run.violation(`${claim.member.name} and ${member.name} both own ${describe(claim)}`)
    }
  }

  onConsumed(claim: Claim, offset: number): void {
    const key = `${claim.topicId}/${claim.partition}`
    const reached = this.reached.get(key) ?? 0
    if (offset > reached)
      this.run.violation(`${claim.member.name} skips ${describe(claim)}@${reached}`)
    this.reached.set(key, Math.max(reached, offset + 1))
    this.checkSoleOwner(claim)
  }

  onStored({ topicId, partition, metadata }: OffsetCommit): void {
    const claim = this.claims[Number(metadata)] as Claim
    if (this.isAmbiguous(claim)) return
    const key = `${topicId}/${partition}`
    const earlier = this.committed.get(key) ?? new Set()
    for (const { member, grantedAtMs } of earlier) {
      if (member !== claim.member && grantedAtMs > claim.grantedAtMs) {
        const text = `${claim.member.name} commits ${describe(claim)}`
        this.run.violation(`${text} after its next owner ${member.name}`)
      }
    }
    this.committed.set(key, earlier.add(claim))
    this.run.count('commits')
  }

  /** What keeps the group from being settled, if anything. */
  unsettled(): string | undefined {
    const closing = this.run.members.find(
      ({ state, claims }) => state === 'closing' && claims.size > 0,
    )
    if (closing !== undefined) return `${closing.name} is still closing`
    const members = this.run.running()
    const topics = [...this.run.topics.current.values()]
    let owned = 0
    for (const { name, topicId, partitions } of topics) {
      const subscribers = members.filter((member) => member.subscribes(name))
      for (let partition = 0; partition < partitions && subscribers.length > 0; partition++) {
        const owners = subscribers.filter((member) => member.consumes(topicId, partition))
        if (owners.length !== 1) return `${name}/${partition} has ${owners.length} owners`
        owned++
      }
    }
    const surplus = members.reduce((sum, { claims }) => sum + claims.size, -owned)
    return surplus === 0 ? undefined : `${surplus} owned partitions are deleted or not subscribed`
  }

  private isAmbiguous({ member, topic }: Claim): boolean {
    return member.isClassic && this.run.topics.deleted.has(topic) && exempt('classic-names-topics')
  }
}

function describe({ topic, partition }: Claim): string {
  return `${topic}/${partition}`
}
