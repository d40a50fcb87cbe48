// One group's members and partition owners, as a function of its log. Brokers apply every message;
// members replay those that took effect. The state only keeps ownership exclusive: the members
// decide assignments and evictions. Every message is safe to deliver late or twice.

import { EastGuardError } from '../../base/errors.ts'
import {
  GROUP_MEMBERS_MAX,
  GROUP_PARTITIONS_MAX,
  GROUP_SUBSCRIPTIONS_MAX,
  type GroupChange,
  type GroupMember,
  type GroupMessage,
  type GroupSnapshot,
  type JoinMessage,
  type LastHeartbeat,
  type Ownership,
  partitionKey,
  type SubscribedTopic,
} from '../../model/group/membership.ts'
import type { TopicId } from '../../model/ids.ts'

export class GroupState {
  version: number
  /** By member id. On a broker, ordered by latest heartbeat, oldest first. */
  readonly members: Map<number, GroupMember>
  /** By `partitionKey`. */
  readonly owners: Map<string, Ownership>
  /** Increases when the input of the assignment changes. Local to this object. */
  membershipChanges = 0

  constructor(
    { version, members, owners }: GroupSnapshot = { version: -1, members: [], owners: [] },
  ) {
    this.version = version
    this.members = new Map(members.map((member) => [member.memberId, { ...member }]))
    this.owners = new Map(owners.map((owner) => [partitionKey(owner), owner]))
  }

  snapshot(): GroupSnapshot {
    const members = [...this.members.values()].map((member) => ({ ...member }))
    return { version: this.version, members, owners: [...this.owners.values()] }
  }

  senderOf(message: GroupMessage): GroupMember | undefined {
    if (message.kind !== 'join') return this.members.get(message.memberId)
    const { consumerId } = message.profile
    return [...this.members.values()].find(({ profile }) => profile.consumerId === consumerId)
  }

  /** Why the message would be ignored, if it would. */
  refusal(message: GroupMessage): EastGuardError | undefined {
    const sender = this.senderOf(message)
    if (sender === undefined) {
      if (message.kind === 'join') return this.joinRefusal(message)
      return new EastGuardError('UNKNOWN_MEMBER', `member ${message.memberId} is not in the group`)
    }
    if (sender.replaced && message.kind !== 'leave')
      return instanceFenced(sender.profile.instanceId)
    return message.kind === 'subscribe' ? this.sizeRefusal(message.topics, sender) : undefined
  }

  /** Applies a message from the log and returns the part of it that changed the group. */
  apply(offset: number, timeMs: number, message: GroupMessage): GroupChange | undefined {
    if (this.refusal(message) !== undefined) return undefined
    const sender = this.senderOf(message)
    if (sender !== undefined && (message.kind === 'heartbeat' || message.kind === 'join')) {
      sender.heartbeatOffset = offset
      sender.heartbeatTimeMs = timeMs
      this.members.delete(sender.memberId)
      this.members.set(sender.memberId, sender)
      return undefined
    }
    const effective = this.effectivePart(message)
    if (effective === undefined) return undefined
    const change = { offset, message: effective }
    this.replay(change, timeMs)
    return change
  }

  /** Applies a change that `apply` returned. Ignores one that is already included. */
  replay({ offset, message }: GroupChange, timeMs: number = 0): void {
    if (offset <= this.version) return
    this.version = offset
    if (message.kind === 'acquire') {
      for (const id of message.partitions)
        this.owners.set(partitionKey(id), { ...id, epoch: offset, memberId: message.memberId })
      return
    }
    if (message.kind === 'release') {
      for (const id of message.partitions) this.owners.delete(partitionKey(id))
      return
    }
    this.membershipChanges++
    if (message.kind === 'join') this.add(offset, timeMs, message)
    else if (message.kind === 'leave') this.remove([message])
    else if (message.kind === 'evict') this.remove(message.targets)
    else if (message.kind === 'subscribe') {
      const sender = this.senderOf(message)
      if (sender !== undefined) sender.topics = message.topics
    }
  }

  /** The members whose latest heartbeat precedes `offset`. */
  silentSince(offset: number, only?: (member: GroupMember) => boolean): LastHeartbeat[] {
    const silent: LastHeartbeat[] = []
    for (const member of this.members.values()) {
      const { memberId, heartbeatOffset } = member
      if (heartbeatOffset >= offset) break
      if (only?.(member) !== false) silent.push({ memberId, heartbeatOffset })
    }
    return silent
  }

  private effectivePart(message: GroupMessage): GroupMessage | undefined {
    if (message.kind === 'evict') {
      const targets = message.targets.filter(
        (target) => this.members.get(target.memberId)?.heartbeatOffset === target.heartbeatOffset,
      )
      return targets.length === 0 ? undefined : { ...message, targets }
    }
    if (message.kind === 'acquire') {
      const free = message.partitions.filter((id) => !this.owners.has(partitionKey(id)))
      const partitions = free.slice(0, GROUP_PARTITIONS_MAX - this.owners.size)
      return partitions.length === 0 ? undefined : { ...message, partitions }
    }
    if (message.kind === 'release') {
      const partitions = message.partitions.filter((id) => {
        const owner = this.owners.get(partitionKey(id))
        return owner?.memberId === message.memberId && owner.epoch === id.epoch
      })
      return partitions.length === 0 ? undefined : { ...message, partitions }
    }
    return message
  }

  private add(offset: number, timeMs: number, { profile, topics }: JoinMessage): void {
    const previous = this.staticMember(profile.instanceId)
    if (previous !== undefined) previous.replaced = true
    this.members.set(offset, {
      memberId: offset,
      profile,
      topics,
      heartbeatOffset: offset,
      heartbeatTimeMs: timeMs,
      replaced: false,
    })
  }

  private remove(members: readonly { readonly memberId: number }[]): void {
    for (const { memberId } of members) this.members.delete(memberId)
    for (const [key, { memberId }] of this.owners)
      if (!this.members.has(memberId)) this.owners.delete(key)
  }

  private staticMember(instanceId: string): GroupMember | undefined {
    if (instanceId === '') return undefined
    return [...this.members.values()].find(
      (each) => !each.replaced && each.profile.instanceId === instanceId,
    )
  }

  private joinRefusal({ profile, topics, rejoin }: JoinMessage): EastGuardError | undefined {
    if (rejoin && this.staticMember(profile.instanceId) !== undefined)
      return instanceFenced(profile.instanceId)
    if (this.members.size >= GROUP_MEMBERS_MAX) return groupFull(GROUP_MEMBERS_MAX, 'members')
    return this.sizeRefusal(topics, undefined)
  }

  private sizeRefusal(
    topics: readonly SubscribedTopic[],
    sender: GroupMember | undefined,
  ): EastGuardError | undefined {
    const all = [...topics]
    for (const member of this.members.values()) if (member !== sender) all.push(...member.topics)
    if (all.length > GROUP_SUBSCRIPTIONS_MAX)
      return groupFull(GROUP_SUBSCRIPTIONS_MAX, 'member-topic pairs')
    const counts = new Map<TopicId, number>()
    for (const { topicId, partitions } of all)
      counts.set(topicId, Math.max(partitions, counts.get(topicId) ?? 0))
    const total = [...counts.values()].reduce((sum, count) => sum + count, 0)
    return total > GROUP_PARTITIONS_MAX ? groupFull(GROUP_PARTITIONS_MAX, 'partitions') : undefined
  }
}

function groupFull(limit: number, what: string): EastGuardError {
  return new EastGuardError('GROUP_FULL', `a group may have at most ${limit} ${what}`)
}

export function instanceFenced(instanceId: string): EastGuardError {
  return new EastGuardError(
    'INSTANCE_FENCED',
    `a newer consumer joined the group with the instance id '${instanceId}'`,
  )
}
