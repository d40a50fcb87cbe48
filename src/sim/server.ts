// A simulated server: machines that start, stop and fail together, one per core. Each keeps a host
// of its own, because the simulated network gives every broker the same ports.

import type { NodeId } from '../model/ids.ts'
import type { ServerSettings } from '../server/types.ts'
import type { BrokerSetup, Cluster } from './cluster.ts'
import type { Machine } from './machine.ts'
import { CLUSTER_PORT } from './settings.ts'

const ADMISSION_POLL_MS = 100

export class Server {
  /** The first core comes first. A removed core leaves the list once it holds nothing. */
  readonly cores: Machine[]
  readonly first: Machine
  private readonly cluster: Cluster
  private readonly add: (setup: BrokerSetup) => Machine
  private isOn = true

  constructor(
    cluster: Cluster,
    first: Machine,
    add: (setup: BrokerSetup) => Machine = (setup) => cluster.add(setup),
  ) {
    this.cluster = cluster
    this.first = first
    this.cores = [first]
    this.add = add
    const { settings } = first.options
    first.options = { ...first.options, settings: () => this.withPlace(settings(), 0) }
  }

  get ready(): boolean {
    return this.cores.every(({ ready }) => ready)
  }

  get nodeIds(): readonly NodeId[] {
    return this.cores.flatMap(({ nodeId }) => nodeId ?? [])
  }

  /** The new core runs from the next `start`. */
  addCore(): Machine {
    const core = this.cores.length
    const machine = this.add({
      settings: () => this.furtherSettings(core),
      mayStart: () => this.isOn && this.cores.includes(machine) && this.admits(machine),
      onRemoved: () => this.onRemoved(machine),
    })
    this.cores.push(machine)
    return machine
  }

  /** Starts the cores that are down. New ones wait for the first. */
  start(): void {
    this.isOn = true
    for (const machine of this.cores) machine.start()
    if (this.cores.slice(1).some(({ nodeId }) => nodeId === undefined))
      this.cluster.world.clock.after(ADMISSION_POLL_MS, () => this.isOn && this.start())
  }

  async stop(): Promise<void> {
    this.isOn = false
    await Promise.all(this.cores.map((machine) => machine.stop()))
  }

  kill(): void {
    this.isOn = false
    for (const machine of this.cores) machine.kill()
  }

  powerOff(): void {
    this.isOn = false
    for (const machine of this.cores) machine.powerOff()
  }

  private admits({ nodeId }: Machine): boolean {
    return nodeId !== undefined || this.first.ready
  }

  private onRemoved(machine: Machine): void {
    const { nodes } = machine.broker.shards.stateMachineOf(0).state
    if (nodes.get(this.first.nodeId as NodeId)?.role === 'removed') return
    this.cores.splice(this.cores.indexOf(machine), 1)
    void machine.stop()
  }

  private furtherSettings(core: number): ServerSettings {
    const own = this.first.options.settings()
    const { host } = this.cores[core] as Machine
    const seeds = [{ host: this.first.host, port: CLUSTER_PORT }]
    const settings = {
      ...own,
      host,
      advertiseHost: host,
      displayName: `${own.displayName}/${core + 1}`,
      ...(own.kafka && { kafka: { ...own.kafka, advertiseHost: host } }),
      membership: { ...own.membership, seeds },
    }
    return this.withPlace(settings, core)
  }

  private withPlace(settings: ServerSettings, core: number): ServerSettings {
    const id = this.first.nodeId
    const cores = this.cores.length
    return id === undefined || cores === 1 ? settings : { ...settings, server: { id, core, cores } }
  }
}
