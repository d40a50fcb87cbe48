// The simulated cluster of scenarios and integration tests: machines with brokers, clients on hosts
// of their own, and object stores. Brokers are numbered from 0.
//
// A seed's trace depends on the order of draws from the world. Adding a machine draws its disk, and
// starting a broker or making a client draws a process. Nothing else here draws or sets a timer
// until it is called.

import { assert } from '../base/assert.ts'
import type { Hashes } from '../base/hashes.ts'
import { prng } from '../base/prng.ts'
import { sleep } from '../base/timing.ts'
import type { Access } from '../client/admin/access-api.ts'
import type { Admin, ClientOptions } from '../client/api.ts'
import { EastGuardClient } from '../client/client.ts'
import type { ClientPorts } from '../client/ports.ts'
import type { RunningBroker, ServerSettings } from '../server/types.ts'
import { Machine, type MachineOptions, type Watcher } from './machine.ts'
import type { LogLine } from './ports/log.ts'
import { SimObjectStore } from './ports/object-store.ts'
import type { ProcessPorts, SimProcess } from './process.ts'
import { brokerHost, brokerSettings, CLIENT_PORT, SIZES } from './settings.ts'
import { type Truthy, until, type Wait } from './until.ts'
import type { World } from './world.ts'

/** By default the first broker founds the cluster. */
export type Settings = Partial<ServerSettings>

/** By default a start may take any time, and object stores are those of `storeAt`. */
export interface BrokerSetup extends Partial<Omit<MachineOptions, 'settings'>> {
  /** Changes to `brokerSettings`. A function is called on each start. */
  readonly settings?: Settings | ((broker: number) => Settings)
  /** Otherwise a fatal broker error is a violation. The broker restarts in both cases. */
  readonly expectsFatal?: boolean
}

export interface ClusterSetup extends BrokerSetup {
  /** The machines to add at once. None is started. */
  readonly brokers?: number
  /** Defaults for every client. */
  readonly client?: ClientOptions
  /** Lets clients log in. Default: those of `auth`. */
  readonly hashes?: Hashes
  /** Whether to fill `logs`. */
  readonly keepsLogs?: boolean
}

export class Cluster {
  readonly world: World
  readonly machines: Machine[] = []
  /** The lines of all brokers, of every level. */
  readonly logs: (LogLine & { readonly broker: number })[] = []
  /** By URL. */
  readonly stores: Record<string, SimObjectStore> = {}
  private readonly watcher: Watcher
  private readonly setup: ClusterSetup
  private readonly brokerSetups: BrokerSetup[] = []
  private sharedClient: EastGuardClient | undefined
  private sharedPorts: ProcessPorts | undefined
  private clientHosts = 0

  constructor(world: World, watcher: Watcher, setup: ClusterSetup = {}) {
    this.world = world
    this.watcher = watcher
    this.setup = setup
    while (this.machines.length < (setup.brokers ?? 0)) this.add()
  }

  /** Adds a machine without starting it. `setup` takes precedence over that of the cluster. */
  add(setup: BrokerSetup = {}): Machine {
    const broker = this.machines.length
    this.brokerSetups.push(setup)
    const machine = new Machine(this.world, this.optionsOf(broker), this.watcher)
    this.machines.push(machine)
    return machine
  }

  machine(broker: number = 0): Machine {
    const machine = this.machines[broker]
    assert(machine !== undefined, `there is a machine ${broker}`)
    return machine
  }

  machineAt(host: string): Machine {
    return this.machine(this.machines.findIndex((machine) => machine.host === host))
  }

  /** The number of the broker with this node id. */
  indexOf(nodeId: string | undefined): number {
    const broker = this.machines.findIndex((machine) => machine.nodeId === nodeId)
    assert(nodeId !== undefined && broker >= 0, `a machine has the node id ${nodeId}`)
    return broker
  }

  /** The broker that became ready last on a machine. It may have ended since. */
  broker(broker: number = 0): RunningBroker {
    return this.machine(broker).broker
  }

  get brokers(): readonly RunningBroker[] {
    return this.machines.map(({ broker }) => broker)
  }

  get ready(): boolean {
    return this.machines.every(({ ready }) => ready)
  }

  /**
   * Starts a broker, after stopping it if it runs, and adds its machine if needed. `changes` last
   * until the next call. Rejects if the start fails, which `Machine.start` would retry.
   */
  async start(broker: number, changes: BrokerSetup = {}): Promise<void> {
    while (this.machines.length <= broker) this.add()
    const machine = this.machine(broker)
    if (machine.ready) await machine.stop()
    machine.options = this.optionsOf(broker, changes)
    await machine.startOnce()
  }

  /** Starts the first `brokers` brokers at the same time. */
  async startAll(brokers: number = this.machines.length, changes?: BrokerSetup): Promise<void> {
    await Promise.all(Array.from({ length: brokers }, (_, broker) => this.start(broker, changes)))
  }

  /** Ends a broker as SIGTERM does. It stays down. */
  stop(broker: number): Promise<void> {
    return this.machine(broker).stop()
  }

  /** Ends a broker as SIGKILL does. It stays down. */
  kill(broker: number): void {
    this.machine(broker).kill()
  }

  /** A new process, by default on a new host. */
  clientProcess(
    host: string = `client-${this.clientHosts++}`,
    onLog?: (line: LogLine) => void,
  ): SimProcess {
    return this.world.process(host, undefined, onLog)
  }

  /** The ports of a new process, with what a login needs. */
  clientPorts(host?: string): ProcessPorts & { hashes?: Hashes } {
    const { hashes = this.setup.auth?.hashes } = this.setup
    return { ...this.clientProcess(host).ports, ...(hashes && { hashes }) }
  }

  /** A new client. Its seeds are all machines, unless the options name some. */
  connect(options: ClientOptions = {}, ports: ClientPorts = this.clientPorts()): EastGuardClient {
    const seeds = this.machines.map(({ host }) => `${host}:${CLIENT_PORT}`)
    return new EastGuardClient({ seeds, ...this.setup.client, ...options }, ports)
  }

  /** The ports of a process on the host `client`, which starts on first use. */
  get ports(): ProcessPorts {
    this.sharedPorts ??= this.clientPorts('client')
    return this.sharedPorts
  }

  /** A client on `ports`, made on first use. With `auth`, it is the first administrator. */
  get client(): EastGuardClient {
    const password = this.setup.auth?.adminPassword
    this.sharedClient ??= this.connect(
      password === undefined ? {} : { credentials: { user: 'admin', password } },
      this.ports,
    )
    return this.sharedClient
  }

  get admin(): Admin {
    return this.client.admin()
  }

  get access(): Access {
    return this.client.access()
  }

  /** The store with the URL `own`. */
  get store(): SimObjectStore {
    return this.storeAt('own')
  }

  storeAt(url: string): SimObjectStore {
    this.stores[url] ??= new SimObjectStore(this.world.clock, prng(this.world.seed))
    return this.stores[url]
  }

  get now(): number {
    return this.world.clock.monotonic()
  }

  readonly sleep = (ms: number): Promise<void> => sleep(this.world.clock, ms)

  readonly until = <T>(...wait: Wait<T>): Promise<Truthy<T>> => until(this.world.clock, ...wait)

  private optionsOf(broker: number, changes: BrokerSetup = {}): MachineOptions {
    const layers = [this.setup, this.brokerSetups[broker] ?? {}, changes]
    const setup: BrokerSetup = Object.assign({}, ...layers)
    const { host = brokerHost(broker) } = setup
    return {
      startMsMax: Number.POSITIVE_INFINITY,
      openObjectStore: (url, clock) => this.storeAt(url).connect(clock),
      ...setup,
      host,
      settings: () => ({ ...brokerSettings(host, SIZES), ...settingsOf(layers, broker) }),
      onFatal: (error) => {
        if (setup.expectsFatal !== true) this.watcher.violation(`${host} failed: ${error.message}`)
        setup.onFatal?.(error)
      },
      onLog: (line) => {
        if (this.setup.keepsLogs === true) this.logs.push({ broker, ...line })
        setup.onLog?.(line)
      },
    }
  }
}

/** Later setups take precedence. */
export function settingsOf(setups: readonly BrokerSetup[], broker: number): Settings {
  return Object.assign(
    {},
    ...setups.map(({ settings }) => (typeof settings === 'function' ? settings(broker) : settings)),
  )
}
