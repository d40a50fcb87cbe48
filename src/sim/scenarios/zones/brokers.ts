// The machines of the zones scenario. One that is taken away stays off until it is brought back.

import type { Hashes } from '../../../base/hashes.ts'
import { sleep } from '../../../base/timing.ts'
import { EastGuardClient } from '../../../client/client.ts'
import { SEGMENT_TIMING } from '../../../core/segment/types.ts'
import type { ServerSettings } from '../../../server/types.ts'
import { METADATA_TIMING } from '../../context.ts'
import { Machine, type Watcher } from '../../machine.ts'
import {
  brokerHost,
  brokerSettings,
  CLIENT_PORT,
  membershipOf,
  SMALL_FILES,
} from '../../settings.ts'
import type { World } from '../../world.ts'
import type { Return } from './plan.ts'

export const PASSWORD = 'simulated password'

export interface Setup {
  /** A letter per broker; a space for no zone. */
  readonly zones: string
  readonly repairDelayMs: number
  /** Before a dead broker's votes move. Default: `repairDelayMs`. */
  readonly replaceMs?: number
  /** Must not wait for real time. */
  readonly hashes: Hashes
  /** Changes a broker's settings at each start. */
  readonly adjust?: (settings: ServerSettings, broker: number) => ServerSettings
}

export class Brokers {
  readonly machines: readonly Machine[]
  private readonly world: World
  private readonly setup: Setup
  private readonly off = new Set<number>()
  private readonly names: string[]
  private clients = 0

  constructor(world: World, setup: Setup, watcher: Watcher) {
    this.world = world
    this.setup = setup
    this.names = Array.from(setup.zones, (_, broker) => brokerHost(broker))
    this.machines = this.names.map((host, broker) => {
      const options = {
        host,
        auth: { mode: 'required', hashes: setup.hashes, adminPassword: PASSWORD } as const,
        settings: () => this.settingsOf(broker),
        startMsMax: Number.POSITIVE_INFINITY,
        mayStart: () => !this.off.has(broker),
      }
      return new Machine(world, options, watcher)
    })
  }

  machine(broker: number): Machine {
    return this.machines[broker] as Machine
  }

  /** What the first broker whose probe fails says. Brokers that are off do not count. */
  get notCaughtUp(): string | undefined {
    const late = this.machines.find(
      (machine, i) => !this.off.has(i) && machine.notCaughtUp !== undefined,
    )
    return late && `${late.host}: ${late.notCaughtUp}`
  }

  /** A new process, which has to log in. */
  connect(user: string = 'admin'): EastGuardClient {
    const { ports } = this.world.process(`client-${++this.clients}`)
    const options = {
      seeds: this.machines.map(({ host }) => `${host}:${CLIENT_PORT}`),
      credentials: { user, password: PASSWORD },
      connectTimeoutMs: 300,
      requestTimeoutMs: 8000,
      backoffMaxMs: 500,
    }
    return new EastGuardClient(options, { ...ports, hashes: this.setup.hashes })
  }

  powerOff(broker: number): void {
    this.off.add(broker)
    this.machine(broker).powerOff({ keepUnsynced: false }, 0, 'loses power')
  }

  stop(broker: number): Promise<void> {
    this.off.add(broker)
    return this.machine(broker).stop(0)
  }

  bringBack(broker: number, how: Return): void {
    if (how !== 'intact') this.machine(broker).wipe(0)
    if (how === 'renamed') this.names[broker] += '+'
    this.off.delete(broker)
    this.machine(broker).start()
  }

  /** Holds up all reads of segment files, so that copies take as long as large ones do. */
  async delayCopies(ms: number): Promise<void> {
    const over = sleep(this.world.clock, ms)
    for (const { disk } of this.machines)
      disk.before = ({ kind, path }) =>
        kind === 'read' && path.startsWith('topics') ? over : undefined
    await over
  }

  private settingsOf(broker: number): ServerSettings {
    const { zones, repairDelayMs, replaceMs = repairDelayMs, adjust } = this.setup
    const settings: ServerSettings = {
      ...brokerSettings(brokerHost(broker), SMALL_FILES),
      displayName: this.names[broker] as string,
      defaultReplicationFactor: 3,
      metadataShards: 8,
      metadataTiming: METADATA_TIMING,
      segmentTiming: { ...SEGMENT_TIMING, repairDelayMs },
      leaseSyncMs: 250,
      membership: {
        ...membershipOf([...this.names.keys()], replaceMs),
        rackLabel: zones.charAt(broker).trim(),
        metadataReplicationFactor: 0,
      },
    }
    return adjust?.(settings, broker) ?? settings
  }
}
