// Three real coordinators on one simulated offsets partition that applies the real store rules.
// Writes are slow, may fail before or after taking effect, and may land after a leader change.

import { EastGuardError } from '../../../../../src/base/errors.ts'
import { type Prng, prng } from '../../../../../src/base/prng.ts'
import type { KafkaGroupsApi } from '../../../../../src/broker/api/kafka-groups.ts'
import {
  type GroupStore,
  KafkaGroupCoordinator,
} from '../../../../../src/broker/groups/kafka/coordinator.ts'
import type { OffsetCommand } from '../../../../../src/core/offsets/commands.ts'
import { decide, type GroupState } from '../../../../../src/core/offsets/rules.ts'
import type { StoredGroup } from '../../../../../src/model/group/offsets.ts'
import { groupPartition } from '../../../../../src/model/topic/system-topics.ts'
import { simWorld, type World } from '../../../../../src/sim/world.ts'
import { MemoryMetadata } from '../../../../support/broker/harness.ts'

export class SimulatedCluster {
  readonly world: World
  readonly rng: Prng
  faultRate: number = 0
  state: GroupState | undefined
  private leader = 0
  private serial = 0
  private readonly coordinators = new Map<number, KafkaGroupCoordinator>()

  constructor(seed: number) {
    this.world = simWorld(seed)
    this.rng = prng(seed)
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.clock.after(ms, resolve))
  }

  /** The old leader either crashes or keeps running with what it has in memory. */
  failOver(): void {
    if (this.rng.below(2) === 0) {
      this.coordinator(this.leader).stop()
      this.coordinators.delete(this.leader)
    }
    this.leader = (this.leader + 1 + this.rng.below(2)) % 3
    this.coordinator(this.leader)
  }

  /** Undefined if the request failed or its response was lost. */
  async call<T>(request: (api: KafkaGroupsApi) => Promise<T>): Promise<T | undefined> {
    const { api } = this.coordinator(this.leader)
    await this.sleep(1 + this.rng.below(this.isFaulty() ? 9000 : 30))
    try {
      const result = await request(api)
      return this.isFaulty() ? undefined : result
    } catch (error) {
      if (error instanceof EastGuardError) return undefined
      throw error
    }
  }

  private isFaulty(): boolean {
    return this.rng.float() < this.faultRate
  }

  private coordinator(node: number): KafkaGroupCoordinator {
    const coordinator =
      this.coordinators.get(node) ??
      new KafkaGroupCoordinator(
        this.world.process(`broker-${node}`).ports,
        this.store(node),
        {
          leads: (_topic, partition) => this.leader === node && partition === groupPartition('g'),
          requireLevel2: () => {},
        },
        new MemoryMetadata(),
        { isAllLocal: () => true, read: async () => [] },
      )
    this.coordinators.set(node, coordinator)
    return coordinator
  }

  private store(node: number): GroupStore {
    const check = (mayFail: boolean): void => {
      if (this.leader !== node || (mayFail && this.isFaulty()))
        throw new EastGuardError('NOT_LEADER', 'simulated')
    }
    const groups = async (): Promise<GroupState[]> => {
      check(false)
      return this.state === undefined ? [] : [this.state]
    }
    const write = async (command: OffsetCommand): Promise<StoredGroup> => {
      check(true)
      await this.sleep(1 + this.rng.below(this.isFaulty() ? 3000 : 40))
      const change = decide(this.state, command, ++this.serial)
      if (change === 'delete') throw new Error('coordinators do not delete groups')
      this.state = { header: change.header, positions: new Map(), activeAtMs: 0 }
      check(true)
      return change.header
    }
    return {
      load: async () => (await groups())[0]?.header,
      save: (request) => write({ ...request, type: 'save' }),
      async commit(request) {
        await write({ ...request, type: 'commit' })
      },
      reset: () => Promise.reject(new Error('members do not reset offsets')),
      put: () => Promise.reject(new Error('members do not use transactions')),
      groupsIn: groups,
      localGroups: groups,
      membersOf: async ({ members }) => members,
    }
  }
}
