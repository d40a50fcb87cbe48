// Three real coordinators on one simulated offsets partition. As in a real log, writes take effect in
// order, and a new leader starts with a prefix of those in flight. A write that times out still lands.

import { EastGuardError } from '../../../../../../src/base/errors.ts'
import { Scope } from '../../../../../../src/base/scope.ts'
import type { KafkaGroupsApi } from '../../../../../../src/broker/api/kafka-groups.ts'
import {
  type GroupStore,
  KafkaGroupCoordinator,
} from '../../../../../../src/broker/groups/kafka/coordinator.ts'
import type { GroupCommand } from '../../../../../../src/core/offsets/rules.ts'
import { decide, type GroupState, positionKey } from '../../../../../../src/core/offsets/rules.ts'
import type { StoredGroup } from '../../../../../../src/model/group/offsets.ts'
import { groupPartition } from '../../../../../../src/model/topic/system-topics.ts'
import type { LogLine } from '../../../../../../src/sim/ports/log.ts'
import type { Run } from './run.ts'
import { TopicView } from './topics.ts'

export const GROUP = 'g'
const NODES = [0, 1, 2]

interface Write {
  readonly command: GroupCommand
  readonly resolve: (header: StoredGroup) => void
  readonly reject: (error: unknown) => void
}

export class Brokers {
  state: GroupState | undefined
  /** A commit waits for this between its first check and its append. */
  commitGate: Promise<void> | undefined
  readonly logged: LogLine[] = []
  readonly views: readonly TopicView[]
  private readonly run: Run
  private readonly coordinators = new Map<number, KafkaGroupCoordinator>()
  private readonly scopes = new Map<number, Scope>()
  private readonly inFlight: Write[] = []
  private leader = 0
  /** The leader of each segment of the offsets partition. */
  private readonly leaders = [0]
  private leadsFromMs = 0
  private serial = 0

  constructor(run: Run) {
    this.run = run
    this.views = NODES.map(() => new TopicView(run))
    for (const view of this.views) view.applyLeaders(this.leaders)
  }

  get api(): KafkaGroupsApi {
    return this.coordinator(this.leader).api
  }

  /** Each broker learns of the changes so far within this time. */
  spreadTopics(withinMs: number): void {
    const { world, rng, topics } = this.run
    const { length } = topics.changes
    for (const view of this.views)
      world.clock.after(rng.below(1 + withinMs), () => view.applyUpTo(length))
  }

  /** The old leader either crashes or keeps running with what it has in memory. */
  failOver(leaderlessMs: number): void {
    const { rng } = this.run
    const writes = this.inFlight.splice(0)
    for (const write of writes) write.reject(notLeader())
    for (const write of writes.slice(0, rng.below(writes.length + 1))) this.apply(write)
    if (rng.below(2) === 0) {
      void this.scopes.get(this.leader)?.stop()
      this.coordinators.delete(this.leader)
    }
    this.moveTo((this.leader + 1 + rng.below(2)) % NODES.length, leaderlessMs)
  }

  /** For when no write is in flight. With the current leader, it is a roll. */
  moveTo(node: number, leaderlessMs: number = 0): void {
    this.leader = node
    const count = this.leaders.push(node)
    // The other brokers miss every second segment, as if they had caught up from a snapshot.
    for (const [each, view] of this.views.entries())
      if (each === node || count % 2 === 1) view.applyLeaders(this.leaders)
    this.leadsFromMs = this.run.nowMs() + leaderlessMs
    this.coordinator(this.leader)
  }

  /** The leader stays, but cannot serve for this long. */
  loseLease(ms: number): void {
    this.leadsFromMs = this.run.nowMs() + ms
  }

  private leads(node: number): boolean {
    return this.leader === node && this.run.nowMs() >= this.leadsFromMs
  }

  private coordinator(node: number): KafkaGroupCoordinator {
    const known = this.coordinators.get(node)
    if (known !== undefined) return known
    const { ports } = this.run.world.process(`broker-${node}`, undefined, (line) => {
      const { message, fields } = line
      this.logged.push(line)
      if (message.startsWith('removed'))
        this.run.trace(`${message}: ${String(fields?.['memberId'])}`)
    })
    const scope = new Scope(ports.clock)
    this.scopes.set(node, scope)
    const coordinator = new KafkaGroupCoordinator(
      scope,
      ports,
      this.store(node),
      {
        leads: (_topic, partition) => this.leads(node) && partition === groupPartition(GROUP),
      },
      (this.views[node] as TopicView).source,
      (this.views[node] as TopicView).listing,
    )
    this.coordinators.set(node, coordinator)
    return coordinator
  }

  private store(node: number): GroupStore {
    const { run } = this
    const groups = async (): Promise<GroupState[]> => {
      if (!this.leads(node)) throw notLeader()
      return this.state === undefined ? [] : [this.state]
    }
    const load = async (): Promise<StoredGroup | undefined> => (await groups())[0]?.header
    return {
      load,
      loadLocal: load,
      decide: (_group, request) => request(),
      save: (request) => this.append(node, { ...request, type: 'save' }),
      commit: async (request) => {
        // The real store may first wait for metadata, or for a transaction's coordinator.
        if (run.isFaulty(2)) await run.sleep(run.rng.below(run.delayMsMax))
        if (this.commitGate !== undefined) await this.commitGate
        request.precondition?.()
        await this.append(node, { ...request, type: 'commit' })
      },
      reset: () => Promise.reject(new Error('members do not reset offsets')),
      put: () => Promise.reject(new Error('members do not use transactions')),
      groupsIn: groups,
      localGroups: groups,
      membersOf: async ({ members }) => members,
    }
  }

  private append(node: number, command: GroupCommand): Promise<StoredGroup> {
    const { run, inFlight } = this
    return new Promise((resolve, reject) => {
      if (!this.leads(node) || run.isFaulty()) return reject(notLeader())
      const write = { command, resolve, reject }
      const delayMs = 1 + run.rng.below(run.isFaulty() ? run.delayMsMax : 60)
      if (run.isFaulty()) run.world.clock.after(run.rng.below(delayMs), () => reject(notLeader()))
      inFlight.push(write)
      run.world.clock.after(delayMs, () => {
        for (const each of inFlight.splice(0, inFlight.indexOf(write) + 1)) this.apply(each)
      })
    })
  }

  private apply({ command, resolve, reject }: Write): void {
    try {
      const change = decide(this.state, command, ++this.serial, 0)
      if (change === 'delete') throw new Error('coordinators do not delete groups')
      const positions = new Map(this.state?.positions)
      for (const position of change.put ?? []) {
        positions.set(positionKey(position), position)
        // The commit of a scripted test names no claim.
        if (position.metadata !== '') this.run.history.onStored(position)
      }
      this.state = { header: change.header, positions, activeAtMs: 0 }
      resolve(change.header)
    } catch (error) {
      reject(error)
    }
  }
}

function notLeader(): EastGuardError {
  return new EastGuardError('NOT_LEADER', 'simulated')
}
