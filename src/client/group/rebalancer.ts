// Moves one session's partitions towards its assignment. Retained partitions are not involved.
//
//   gaining   wait until free ─> acquire ─> claim and read the offset ─> onAssigned ─> deliver
//   losing    stop delivering ─> wait for unfinished records ─> onRevoked ─> commit ─> release

import { groupBy } from '../../base/collections/maps.ts'
import { type Deadline, deadlineIn, sleep, within } from '../../base/timing.ts'
import { assignedTo } from '../../core/group/assignment.ts'
import type { GroupState } from '../../core/group/group-state.ts'
import { partitionKey } from '../../model/group/membership.ts'
import type { TopicPartition } from '../../model/group/offsets.ts'
import type { ClientPorts } from '../ports.ts'
import { withRunningTime } from '../suspension.ts'
import type { RevokeReason } from './api.ts'
import type { GroupStart } from './group-start.ts'
import { isTransient, type MemberOffsets } from './member-offsets.ts'
import { OwnedPartition } from './owned-partition.ts'
import type { GroupSession } from './session.ts'
import type { GroupSettings } from './settings.ts'
import { CLAIM_RETRY_MS, CLAIM_WARNING_MS, SLOW_REVOCATION_MS } from './timings.ts'

export interface RebalanceEvents {
  /** These partitions changed phase. */
  onPartitions(partitions: readonly OwnedPartition[]): void
  /** How long running calls may go on in an orderly revocation before their signal fires. */
  graceMs(): number
  /** The consumer cannot continue. */
  onError(error: unknown): void
}

export class Rebalancer {
  /** When a rebalance last added a partition to the assignment. */
  gainedAtMs: number = Number.NEGATIVE_INFINITY
  private readonly ports: ClientPorts
  private readonly settings: GroupSettings
  private readonly session: GroupSession
  private readonly groupStart: GroupStart
  private readonly offsets: MemberOffsets
  private readonly events: RebalanceEvents
  /** By `partitionKey`. A partition stays here until its release is acknowledged. */
  private readonly owned = new Map<string, OwnedPartition>()
  private target = new Map<string, TopicPartition>()
  /** The partitions that this member would have without the members on probation. */
  private retained = new Map<string, TopicPartition>()
  private probationEndMs = Infinity
  private targetOf: { readonly state: GroupState; readonly changes: number } | undefined
  /** Partitions that were passed to `onAssigned` and not yet to `onRevoked`. */
  private readonly announced = new Set<OwnedPartition>()
  private readonly revocations = new Set<Promise<void>>()
  /** Each ends one wait of a revocation for the application. */
  private readonly waits = new Set<() => void>()
  private acquiring = false
  private closing = false
  /** Unlike `callbacks`, includes a callback that has not yet returned its promise. */
  private callbackCount = 0
  /** The running callbacks and their partitions. */
  private readonly callbacks = new Map<Promise<void>, readonly OwnedPartition[]>()

  constructor(
    ports: ClientPorts,
    settings: GroupSettings,
    session: GroupSession,
    groupStart: GroupStart,
    offsets: MemberOffsets,
    events: RebalanceEvents,
  ) {
    this.ports = ports
    this.settings = settings
    this.session = session
    this.groupStart = groupStart
    this.offsets = offsets
    this.events = events
  }

  /** By `partitionKey`: the partitions whose next owners would repeat records that this member has read. */
  get uncommitted(): string[] {
    return [...this.owned.values()]
      .filter(({ position, committed }) => position > Math.max(0, committed))
      .map(partitionKey)
  }

  /** Whether every partition of the assignment is being delivered. */
  get settled(): boolean {
    if (this.targetOf === undefined || this.session.signal.aborted) return false
    return [...this.target.keys()].every((key) => this.owned.get(key)?.phase === 'active')
  }

  /** Whether another member still owns a partition of the assignment. */
  get waitsForPeer(): boolean {
    const { state, memberId } = this.session
    return [...this.target.keys()].some(
      (key) => (state.owners.get(key)?.memberId ?? memberId) !== memberId,
    )
  }

  get hasProbationEnded(): boolean {
    return this.ports.clock.monotonic() >= this.probationEndMs
  }

  get inCallback(): boolean {
    return this.callbackCount > 0
  }

  reconcile(): void {
    const { session, owned } = this
    if (this.closing || session.signal.aborted) return
    this.updateTarget()
    const gained = this.adoptAcquired()
    const losing = [...owned].filter(
      ([key, partition]) =>
        (partition.phase === 'active' || partition.phase === 'claiming') &&
        (partition.fenced || !(this.target.has(key) || this.retained.has(key))),
    )
    if (losing.length > 0)
      session.background(this.handOver(losing.map(([, partition]) => partition)))
    for (const batch of groupBy(gained, ({ topicId }) => topicId).values())
      session.background(this.start(batch))
    const wanted =
      this.retained.size === 0 ? this.target : new Map([...this.target, ...this.retained])
    const free = [...wanted].filter(([key]) => !session.state.owners.has(key) && !owned.has(key))
    if (free.length > 0 && !this.acquiring)
      session.background(this.acquire(free.map(([, id]) => id)))
  }

  async commitPeriodically(): Promise<void> {
    const { signal } = this.session
    for (;;) {
      // Jitter keeps members that joined together from committing together.
      const share = 1 - 0.1 * this.ports.random.float()
      await sleep(this.ports.clock, share * this.settings.autoCommitIntervalMs, signal)
      const held = [...this.owned.values()].filter(
        ({ phase }) => phase === 'active' || phase === 'revoking',
      )
      await this.offsets.autoCommit(held, signal)
      if (held.some(({ fenced }) => fenced)) this.reconcile()
    }
  }

  /** Revokes and commits all partitions. Leaving the group then releases them. */
  async close(): Promise<void> {
    this.closing = true
    const rest = [...this.owned.values()].filter(
      ({ phase }) => phase !== 'revoking' && phase !== 'ended',
    )
    await Promise.all([...this.revocations, this.revoke(rest, 'close')])
  }

  /** Fires the signals of the calls for which revocations wait. */
  endGrace(): void {
    for (const owned of this.owned.values()) if (owned.phase === 'revoking') owned.interruptCalls()
  }

  /** Makes the revocations go on without the application. Returns whether any was waiting. */
  stopWaiting(): boolean {
    for (const end of this.waits) end()
    return this.waits.size > 0
  }

  /** Drops all partitions without a commit, after the session has ended. */
  async abandon(): Promise<void> {
    const all = [...this.owned.values()]
    this.end(all)
    const busy = new Set([...this.callbacks.values()].flat())
    const announce = (partitions: readonly OwnedPartition[]): Promise<void> =>
      this.waitForApplication(this.announceRevoked(partitions, 'lost'), undefined)
    // A partition's running callback ends before its next one, here or in the next session.
    const callbacksEnded = this.waitForApplication(Promise.all(this.callbacks.keys()), undefined)
    await Promise.all([
      announce(all.filter((owned) => !busy.has(owned))),
      callbacksEnded.then(() => announce([...busy])),
    ])
  }

  private updateTarget(): void {
    const { state, memberId } = this.session
    const isSame =
      this.targetOf?.state === state && this.targetOf.changes === state.membershipChanges
    if (isSame && !this.hasProbationEnded) return
    const previous = this.targetOf && this.target
    this.targetOf = { state, changes: state.membershipChanges }
    this.target = new Map(assignedTo(memberId, state.members).map((id) => [partitionKey(id), id]))
    if (previous !== undefined && [...this.target.keys()].some((key) => !previous.has(key)))
      this.gainedAtMs = this.ports.clock.monotonic()
    this.updateRetained()
  }

  /** This only adds to the assignment, so each partition has a taker whatever the peers have seen. */
  private updateRetained(): void {
    const { state, memberId, probation } = this.session
    const nowMs = this.ports.clock.monotonic()
    const waiting = [...state.members.keys()].filter((id) => probation.includes(id, nowMs))
    if (waiting.length > 0 && this.probationEndMs === Infinity)
      this.ports.log.warn(
        'new members of the group keep crashing, so the next one gets partitions only after it has stayed up',
        { group: this.settings.group },
      )
    this.probationEndMs = Math.min(...waiting.map((id) => probation.endOf(id, nowMs)))
    this.retained = new Map()
    if (waiting.length === 0) return
    const established = new Map(state.members)
    for (const id of waiting) established.delete(id)
    for (const id of assignedTo(memberId, established)) this.retained.set(partitionKey(id), id)
  }

  private adoptAcquired(): OwnedPartition[] {
    const { state, memberId } = this.session
    const names = new Map(
      state.members.get(memberId)?.topics.map(({ topicId, name }) => [topicId, name]),
    )
    const gained: OwnedPartition[] = []
    for (const [key, owner] of state.owners) {
      if (owner.memberId !== memberId || this.owned.has(key)) continue
      // A topic that is no longer subscribed has no name here, and is released at once.
      const owned = new OwnedPartition(names.get(owner.topicId) ?? '', owner)
      this.owned.set(key, owned)
      gained.push(owned)
    }
    return gained
  }

  private async acquire(partitions: readonly TopicPartition[]): Promise<void> {
    this.acquiring = true
    await this.session.publish({ kind: 'acquire', partitions })
    this.acquiring = false
    this.reconcile()
  }

  private async start(gained: readonly [OwnedPartition, ...OwnedPartition[]]): Promise<void> {
    // The application knows partitions by name, so a recreated topic waits for the old one's end.
    const [{ topic: name, topicId: id }] = gained
    const isOld = (owned: OwnedPartition): boolean =>
      owned.assigned && owned.topic === name && owned.topicId !== id
    while ([...this.owned.values()].some(isOld))
      await sleep(this.ports.clock, CLAIM_RETRY_MS, this.session.signal)
    const claiming = await withRunningTime(
      this.ports.clock,
      this.settings.reading.unavailableTimeoutMs,
      this.session.signal,
      (deadline) => this.claim(gained, deadline),
    )
    const claimed = claiming.filter(isClaiming)
    if (claimed.length === 0) return
    for (const owned of claimed) {
      owned.phase = 'starting'
      this.announced.add(owned)
    }
    this.events.onPartitions(claimed)
    await this.callBack(claimed, () =>
      this.settings.onAssigned?.(
        claimed.map(({ topic, topicId, partition, epoch, finished }) => ({
          topic,
          topicId,
          partition,
          epoch,
          offset: finished,
        })),
      ),
    )
    for (const owned of claimed) {
      if (owned.phase !== 'starting') continue
      owned.phase = 'active'
      owned.progress?.start()
    }
    this.events.onPartitions(claimed)
    this.reconcile()
  }

  private async claim(
    gained: readonly OwnedPartition[],
    deadline: Deadline,
  ): Promise<OwnedPartition[]> {
    const { clock, log } = this.ports
    const { signal } = this.session
    for (let warnedMs = clock.monotonic(); ; await sleep(clock, CLAIM_RETRY_MS, signal)) {
      const claiming = gained.filter(isClaiming)
      try {
        await this.offsets.claim(claiming, this.groupStart, signal)
        return claiming
      } catch (err) {
        const nowMs = clock.monotonic()
        if (!isTransient(err) || nowMs >= deadline.atMs) throw err
        if (nowMs - warnedMs < CLAIM_WARNING_MS) continue
        warnedMs = nowMs
        log.warn('could not read the start offsets; retrying', { group: this.settings.group, err })
      }
    }
  }

  private async handOver(partitions: readonly OwnedPartition[]): Promise<void> {
    const revoked = this.revoke(partitions, 'rebalance')
    this.revocations.add(revoked)
    await revoked.finally(() => this.revocations.delete(revoked))
    await this.session.publish({ kind: 'release', partitions })
    for (const owned of partitions) this.owned.delete(partitionKey(owned))
    this.reconcile()
  }

  private async revoke(partitions: readonly OwnedPartition[], reason: RevokeReason): Promise<void> {
    const { signal } = this.session
    for (const owned of partitions) owned.stop(owned.assigned ? 'revoking' : 'ended')
    this.events.onPartitions(partitions)
    const earlyCommit = this.ports.clock.after(SLOW_REVOCATION_MS, () =>
      this.session.background(this.offsets.autoCommit(partitions, signal)),
    )
    try {
      const announce = async (): Promise<void> => {
        await this.announceRevoked(
          partitions.filter(({ fenced }) => fenced),
          'lost',
        )
        await this.announceRevoked(partitions, reason)
      }
      await this.waitForCalls(partitions)
      await this.waitForApplication(announce(), signal)
      earlyCommit.cancel()
      // A session that has ended meanwhile must not commit the partitions that it has lost.
      if (!signal.aborted) await this.offsets.release(partitions, reason === 'close', signal)
    } finally {
      earlyCommit.cancel()
      this.end(partitions)
    }
  }

  private async waitForCalls(partitions: readonly OwnedPartition[]): Promise<void> {
    const interrupt = (): void => {
      for (const owned of partitions) owned.interruptCalls()
    }
    const graceMs = Math.min(this.events.graceMs(), this.settings.releaseTimeoutMs / 2)
    const grace = graceMs > 0 ? this.ports.clock.after(graceMs, interrupt) : undefined
    if (grace === undefined) interrupt()
    try {
      const idle = Promise.all(partitions.map((owned) => owned.idle()))
      await this.waitForApplication(idle, this.session.signal)
    } finally {
      grace?.cancel()
      interrupt()
    }
  }

  private end(partitions: readonly OwnedPartition[]): void {
    for (const owned of partitions) owned.stop('ended')
    this.events.onPartitions(partitions)
  }

  private async announceRevoked(
    partitions: readonly OwnedPartition[],
    reason: RevokeReason,
  ): Promise<void> {
    const known = partitions.filter((owned) => this.announced.delete(owned))
    if (known.length === 0) return
    await this.callBack(known, () =>
      this.settings.onRevoked?.(
        known.map(({ topic, partition }) => ({ topic, partition })),
        reason,
      ),
    )
  }

  private callBack(partitions: readonly OwnedPartition[], callback: () => unknown): Promise<void> {
    const running = this.invoke(callback)
    this.callbacks.set(running, partitions)
    void running.then(() => this.callbacks.delete(running))
    return running
  }

  /** Never rejects. */
  private async invoke(callback: () => unknown): Promise<void> {
    this.callbackCount++
    try {
      const result = callback()
      if (result !== undefined) await Promise.resolve(result)
    } catch (error) {
      this.events.onError(error)
    } finally {
      this.callbackCount--
    }
  }

  private async waitForApplication(
    work: Promise<unknown>,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const { clock, log } = this.ports
    const { group, releaseTimeoutMs } = this.settings
    let end = (): void => {}
    const ended = new Promise<void>((resolve) => {
      end = resolve
    })
    this.waits.add(end)
    try {
      await within(
        clock,
        deadlineIn(clock, releaseTimeoutMs, signal),
        'the revocation',
        Promise.race([work, ended]),
      )
    } catch (error) {
      if (signal?.aborted === true) throw error
      log.warn(
        'the application did not finish within releaseTimeoutMs; its unfinished records will be delivered again',
        { group, releaseTimeoutMs },
      )
    } finally {
      this.waits.delete(end)
    }
  }
}

function isClaiming({ phase }: OwnedPartition): boolean {
  return phase === 'claiming'
}
