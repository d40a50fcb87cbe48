// Passes the members' sessions to the next coordinator in a planned move.
//
//   the move commits ──> the former coordinator sends each member's silence ──> Session.resume
//
// The move does not wait for this. A message can only shorten sessions, so one that is lost, or that
// may be out of date, is dropped, and the members keep the full sessions that they got at the load.

import * as s from '../../../base/schema.ts'
import { nextTurn } from '../../../base/timing.ts'
import type { Silences } from '../../../core/kafka-group/session.ts'
import type { NodeId } from '../../../model/ids.ts'
import { OFFSETS_TOPIC } from '../../../model/topic/system-topics.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Log } from '../../../ports/log.ts'
import type { MetadataLog } from '../../metadata/types.ts'
import type { PeerCalls } from '../../rpc/peer-calls.ts'
import type { SystemTopics } from '../../system/system-topics.ts'
import { LEADER_CALL_TIMEOUT_MS } from '../../system/timings.ts'
import type { LeaderChange } from './leader-changes.ts'

/** A message ends with the group that takes it past this size. Other work runs between messages. */
const MESSAGE_BYTES = 64 * 1024
/** The length and number that go with each name. */
const ENTRY_BYTES = 10

const GROUP = s.struct({
  group: s.text,
  members: s.list(s.struct({ memberId: s.text, silentMs: s.u53 })),
})
type Group = s.ValueOf<typeof GROUP>

/** `segment` is the first one that the receiver leads. */
const HAND_OVER = {
  name: 'kafkaGroups.handOver',
  request: s.struct({ partition: s.u32, segment: s.u53, groups: s.list(GROUP) }),
  response: s.struct({}),
}
type Handover = s.ValueOf<typeof HAND_OVER.request>

interface Dependencies {
  readonly calls: Pick<PeerCalls, 'nodeId' | 'register' | 'call'>
  readonly clock: Clock
  readonly log: Log
  readonly metadata: Pick<MetadataLog, 'readBarrier'>
  readonly systemTopics: Pick<SystemTopics, 'isInPlannedRoll'>
}

/** Computes a group's silences at the time of the move, so that the move need not wait for that. */
export type LeftGroup = readonly [group: string, silences: () => Silences]

/** A partition that has moved to this broker. */
interface Arrival {
  readonly segment: number
  /** False once this broker has unloaded a group, and with it which of its members it has heard. */
  acceptsMore: boolean
  /** Of the groups that have not been loaded yet. */
  readonly silences: Map<string, Silences>
}

export class SessionHandover {
  /** The listener calls `take` for those of the groups that it has loaded, and loads the others. */
  onReceived: (partition: number, groups: readonly string[]) => void = () => {}
  private readonly deps: Dependencies
  private readonly arrivals = new Map<number, Arrival>()

  constructor(deps: Dependencies) {
    this.deps = deps
    deps.calls.register(HAND_OVER, (request) => this.receive(request))
  }

  /** Call it before the partition's former leader is closed. */
  onLeaderChange({ partition, next, isDirect }: LeaderChange, loaded: readonly LeftGroup[]): void {
    const { calls, log, systemTopics } = this.deps
    const unloaded = this.arrivals.get(partition)?.silences ?? []
    this.arrivals.delete(partition)
    if (next === undefined) return
    const { leader, segment } = next
    if (leader === calls.nodeId) {
      this.arrivals.set(partition, { segment, acceptsMore: true, silences: new Map() })
      return
    }
    // Before a fail-over, live members may have been unable to reach this broker.
    const isPlanned = isDirect && systemTopics.isInPlannedRoll(OFFSETS_TOPIC, partition)
    const all = Array.from(
      unloaded,
      ([group, silences]): LeftGroup => [group, () => silences],
    ).concat(loaded)
    if (all.length === 0 || !isPlanned) return
    this.send(leader, { partition, segment }, all).catch((err: unknown) => {
      log.debug('could not hand over the sessions of Kafka groups', { partition, err })
    })
  }

  /** Returns a group's silences once. */
  take(partition: number, group: string): Silences | undefined {
    const { silences } = this.arrivals.get(partition) ?? {}
    const found = silences?.get(group)
    silences?.delete(group)
    return found
  }

  onUnloaded(partition: number): void {
    const arrival = this.arrivals.get(partition)
    if (arrival !== undefined) arrival.acceptsMore = false
  }

  private async send(
    to: NodeId,
    target: Omit<Handover, 'groups'>,
    all: readonly LeftGroup[],
  ): Promise<void> {
    // The ranges apply the move first.
    await nextTurn(this.deps.clock)
    let groups: Group[] = []
    let bytes = 0
    for (const [index, [group, silencesOf]] of all.entries()) {
      const silences = silencesOf()
      const members = Array.from(silences, ([memberId, ms]) => ({
        memberId,
        silentMs: Math.max(0, Math.floor(ms)),
      }))
      groups.push({ group, members })
      for (const name of [group, ...silences.keys()]) bytes += name.length + ENTRY_BYTES
      if (bytes < MESSAGE_BYTES && index < all.length - 1) continue
      await this.deps.calls.call(to, HAND_OVER, { ...target, groups }, LEADER_CALL_TIMEOUT_MS)
      groups = []
      bytes = 0
    }
  }

  private async receive({ partition, segment, groups }: Handover): Promise<object> {
    // The sender may have applied the move first.
    if (this.arrivals.get(partition)?.segment !== segment)
      await this.deps.metadata.readBarrier({ name: OFFSETS_TOPIC })
    const arrival = this.arrivals.get(partition)
    if (arrival?.segment !== segment || !arrival.acceptsMore) return {}
    for (const { group, members } of groups)
      arrival.silences.set(group, new Map(members.map((one) => [one.memberId, one.silentMs])))
    this.onReceived(
      partition,
      groups.map(({ group }) => group),
    )
    return {}
  }
}
