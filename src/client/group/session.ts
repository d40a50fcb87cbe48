// One membership, from join until leave or eviction: sends heartbeats, follows the group's changes
// and evicts peers that have timed out.

import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, sleep, within } from '../../base/timing.ts'
import { GroupState, instanceFenced } from '../../core/group/group-state.ts'
import { Liveness } from '../../core/group/liveness.ts'
import type {
  GroupChange,
  GroupMember,
  GroupMessage,
  GroupUpdate,
  JoinMessage,
  MemberMessage,
  PublishResult,
} from '../../model/group/membership.ts'
import { Probation } from '../../model/group/probation.ts'
import { GROUP_WATCH_MS } from '../../model/group/timings.ts'
import { groupPublish, groupWatch } from '../../wire/native/groups.ts'
import type { ClientPorts } from '../ports.ts'
import { withRunningTime } from '../suspension.ts'
import type { GroupChannel } from './channel.ts'
import type { GroupSettings } from './settings.ts'
import { WATCH_PAUSE_PER_MEMBER_MS } from './timings.ts'

interface SessionEvents {
  /** The first state of the session, before its `onChange`. */
  onJoined(state: GroupState): void
  /** Each state in turn, before `onChange`. A snapshot follows a gap, in which states were missed. */
  onState(followsGap: boolean): void
  onChange(): void
  onHeartbeat(): void
  /** The session is over. UNKNOWN_MEMBER means eviction. */
  onError(error: unknown): void
}

/** Slots per heartbeat interval. */
const HEARTBEAT_SLOTS = 10
export const DELIVERY_PAUSED =
  'delivery is paused until a heartbeat succeeds: the event loop was blocked, or the group is unreachable'

export class GroupSession {
  memberId = -1
  state: GroupState = new GroupState()
  readonly liveness: Liveness
  readonly probation: Probation<number> = new Probation()
  /** Whether each peer has sent a heartbeat or been evicted since this member joined. */
  peersConfirmed = false
  /** The evicted peers that no later join has made up for. */
  missingPeers = 0
  private readonly ports: ClientPorts
  private readonly settings: GroupSettings
  private readonly channel: GroupChannel
  private readonly joinMessage: JoinMessage
  private readonly events: SessionEvents
  private readonly stopped = new AbortController()
  private readonly hasReleased = new WeakSet<GroupMember>()
  private joined: Promise<void> = Promise.resolve()

  constructor(
    ports: ClientPorts,
    settings: GroupSettings,
    channel: GroupChannel,
    join: JoinMessage,
    events: SessionEvents,
  ) {
    this.ports = ports
    this.settings = settings
    this.channel = channel
    this.joinMessage = join
    this.events = events
    this.liveness = new Liveness(join.profile)
  }

  get signal(): AbortSignal {
    return this.stopped.signal
  }

  join(timeoutMs: number): Promise<void> {
    this.joined = this.sendJoin(timeoutMs)
    return this.joined
  }

  private async sendJoin(timeoutMs: number): Promise<void> {
    const { response, sentMs } = await this.limited(
      (deadline) => this.send(this.joinMessage, deadline),
      timeoutMs,
    )
    this.memberId = response.memberId
    this.liveness.onAcknowledged(sentMs, this.ports.clock.monotonic(), [])
    this.update(response.update)
    this.background(this.sendHeartbeats(response.offset, sentMs))
    this.background(this.watch())
  }

  /** Resolves when `state` includes the message. */
  async publish(message: MemberMessage): Promise<void> {
    const { response } = await this.limited((deadline) =>
      this.send({ ...message, memberId: this.memberId }, deadline),
    )
    this.update(response.update)
  }

  /** Ends the session if `task` fails. */
  background(task: Promise<void>): void {
    task.catch((error: unknown) => {
      if (this.signal.aborted) return
      this.stop()
      this.events.onError(error)
    })
  }

  stop(): void {
    this.liveness.leaseEndMs = -Infinity
    this.stopped.abort()
  }

  /** Stops and frees the member's partitions. With `keepMembership`, it stays on the ring. */
  async leave(keepMembership: boolean, deadline: Deadline): Promise<void> {
    const { clock } = this.ports
    // A join in flight may succeed, and the member can leave only with the id in its response.
    if (this.memberId < 0) await within(clock, deadline, 'joining', this.joined).catch(() => {})
    this.stop()
    const { memberId } = this
    if (memberId < 0) return
    const partitions = [...this.state.owners.values()].filter((each) => each.memberId === memberId)
    const message: GroupMessage = keepMembership
      ? { kind: 'release', memberId, partitions }
      : { kind: 'leave', memberId }
    await this.send(message, deadline).catch((err: unknown) =>
      this.ports.log.debug('could not leave the group', { group: this.settings.group, err }),
    )
  }

  private async sendHeartbeats(joinOffset: number, joinedMs: number): Promise<void> {
    const { clock, log } = this.ports
    const { liveness, memberId } = this
    let previous = joinOffset
    let dueMs = joinedMs + liveness.heartbeatMs
    for (;;) {
      // An overdue heartbeat skips the timer, which a blocking handler could delay once more.
      const waitMs = dueMs - clock.monotonic()
      if (waitMs > 0) await sleep(clock, waitMs, this.signal)
      const leaseTimer = clock.after(Math.max(0, liveness.leaseEndMs - clock.monotonic()), () =>
        log.warn(DELIVERY_PAUSED, { group: this.settings.group }),
      )
      const { response, sentMs } = await this.limited((deadline) =>
        this.send({ kind: 'heartbeat', memberId }, deadline, previous),
      ).finally(() => leaseTimer.cancel())
      previous = response.offset
      this.update(response.update)
      liveness.onAcknowledged(sentMs, clock.monotonic(), response.silent)
      this.peersConfirmed ||= response.silent.every((peer) => peer.heartbeatOffset > joinOffset)
      this.events.onHeartbeat()
      const { targets, nextMs } = liveness.expired(this.state.members)
      if (targets.length > 0) await this.publish({ kind: 'evict', targets })
      dueMs = Math.min(this.nearestSlot(sentMs + liveness.heartbeatMs), nextMs)
    }
  }

  /**
   * Rounds a monotonic time to a slot of the wall clock. The heartbeats of many members then arrive
   * together and share the broker's wake-up and disk sync. Safety does not depend on it.
   */
  private nearestSlot(atMs: number): number {
    const { clock } = this.ports
    const slotMs = this.liveness.heartbeatMs / HEARTBEAT_SLOTS
    const offsetMs = clock.wall() - clock.monotonic()
    return Math.round((atMs + offsetMs) / slotMs) * slotMs - offsetMs
  }

  private async watch(): Promise<void> {
    for (;;) {
      const request = { group: this.settings.group, version: this.state.version }
      const { response } = await this.limited((deadline) =>
        this.channel.call(groupWatch, request, deadline, GROUP_WATCH_MS),
      )
      this.update(response)
      await sleep(
        this.ports.clock,
        WATCH_PAUSE_PER_MEMBER_MS * this.state.members.size,
        this.signal,
      )
    }
  }

  /** Responses may arrive in any order. Throws if the session is over. */
  private update(update: GroupUpdate): void {
    this.signal.throwIfAborted()
    const before = this.state.version
    if ('changes' in update) for (const change of update.changes) this.replay(change)
    else if (update.version > before) this.replaceState(new GroupState(update))
    const self = this.state.members.get(this.memberId)
    if (self === undefined) throw new EastGuardError('UNKNOWN_MEMBER', 'the member was evicted')
    if (self.replaced) throw instanceFenced(self.profile.instanceId)
    this.peersConfirmed ||= this.state.members.size === 1
    if (before < 0) this.events.onJoined(this.state)
    if (this.state.version !== before) this.events.onChange()
  }

  private replay(change: GroupChange): void {
    const { state, probation } = this
    const { offset, message } = change
    if (offset <= state.version) return
    const nowMs = this.ports.clock.monotonic()
    if (message.kind === 'join') this.missingPeers = Math.max(0, this.missingPeers - 1)
    if (message.kind === 'evict') this.missingPeers += message.targets.length
    // A member that rejoins has not crashed, and backs off by itself.
    if (message.kind === 'join' && !message.rejoin && offset > this.memberId)
      probation.onJoined(offset, nowMs)
    else if (message.kind === 'leave') probation.onLeft(message.memberId, nowMs)
    else if (message.kind === 'evict')
      for (const { memberId } of message.targets) this.onEvicted(memberId, nowMs)
    const releaser = message.kind === 'release' ? state.senderOf(message) : undefined
    if (releaser !== undefined) this.hasReleased.add(releaser)
    state.replay(change)
    this.events.onState(false)
  }

  private onEvicted(memberId: number, nowMs: number): void {
    const { state, probation } = this
    const member = state.members.get(memberId)
    if (member === undefined) return
    // A static member that stops cleanly releases its partitions, and is evicted after its restart.
    const hasStopped =
      member.replaced &&
      this.hasReleased.has(member) &&
      ![...state.owners.values()].some((owner) => owner.memberId === memberId)
    if (hasStopped) probation.onLeft(memberId, nowMs)
    else probation.onTimedOut(memberId, member.profile.sessionTimeoutMs, nowMs)
  }

  /** A snapshot does not say why members are gone, so they do not count as crashes. */
  private replaceState(next: GroupState): void {
    const knownUpTo = Math.max(this.memberId, this.state.version)
    for (const id of next.members.keys())
      if (id > knownUpTo) this.probation.onJoined(id, this.ports.clock.monotonic())
    this.probation.retain((id) => next.members.has(id))
    this.state = next
    this.events.onState(true)
  }

  private send(
    message: GroupMessage,
    deadline: Deadline,
    previousHeartbeat: number = -1,
  ): Promise<{ readonly response: PublishResult; readonly sentMs: number }> {
    const request = {
      group: this.settings.group,
      version: this.state.version,
      previousHeartbeat,
      message,
    }
    return this.channel.call(groupPublish, request, deadline)
  }

  private limited<T>(
    call: (deadline: Deadline) => Promise<T>,
    timeoutMs: number = this.settings.reading.unavailableTimeoutMs,
  ): Promise<T> {
    return withRunningTime(this.ports.clock, timeoutMs, this.signal, call)
  }
}
