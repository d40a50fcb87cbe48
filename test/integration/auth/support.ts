// A secured cluster in virtual time.

import assert from 'node:assert/strict'
import type { AuthOptions } from '../../../src/broker/auth/options.ts'
import type { Access, Credentials, GrantSpec } from '../../../src/client/admin/access-api.ts'
import { EastGuardClient } from '../../../src/client/client.ts'
import { BrokerConnection } from '../../../src/client/network/connection.ts'
import { loginOf } from '../../../src/client/network/login.ts'
import type { ClientPorts } from '../../../src/client/ports.ts'
import { startServer } from '../../../src/server/server.ts'
import type { RunningBroker, ServerPorts, ServerSettings } from '../../../src/server/types.ts'
import type { SimDisk } from '../../../src/sim/ports/disk.ts'
import type { LogLine } from '../../../src/sim/ports/log.ts'
import { type MachineClock, trueClock } from '../../../src/sim/ports/machine-clock.ts'
import { brokerHost, brokerSettings, membershipOf, SIZES } from '../../../src/sim/settings.ts'
import { simWorld, type World } from '../../../src/sim/world.ts'
import { hashes, login, PASSWORD, REQUIRED } from '../../support/access.ts'
import { driven } from '../../support/virtual-time.ts'

export class SecuredCluster {
  readonly world: World = simWorld(1)
  readonly logs: LogLine[] = []
  readonly brokers: RunningBroker[] = []
  /** The clock of the first broker's machine. */
  readonly firstClock: MachineClock = trueClock()
  readonly disks: SimDisk[] = []
  private readonly processes: ReturnType<World['process']>[] = []
  private root: EastGuardClient | undefined
  private hosts = 0

  /** Starts or restarts a broker. */
  async start(
    index: number,
    auth: AuthOptions | undefined,
    settings: Partial<ServerSettings> = {},
    openObjectStore?: ServerPorts['openObjectStore'],
  ): Promise<void> {
    await this.brokers[index]?.stop()
    const host = brokerHost(index)
    this.disks[index] ??= this.world.disk({ latencyMs: 1 })
    const process = this.world.process(
      host,
      this.disks[index],
      (line) => this.logs.push(line),
      index === 0 ? this.firstClock : trueClock(),
    )
    const { ports, disk } = process
    this.processes[index] = process
    this.brokers[index] = await startServer({
      auth,
      ports: { ...ports, disk, openObjectStore },
      settings: {
        ...brokerSettings(host, SIZES),
        membership: membershipOf([0], 60_000),
        ...settings,
      },
      version: '0.0.0',
      hooks: { onFatal: (error) => assert.fail(error) },
    })
  }

  /** Kills a broker for good. */
  kill(index: number): void {
    this.processes[index]?.kill()
  }

  get admin(): EastGuardClient {
    this.root ??= this.client(login('admin'))
    return this.root
  }

  get access(): Access {
    return this.admin.access()
  }

  /** The ports of a new client host. */
  ports(): ClientPorts {
    return { ...this.world.process(`client-${this.hosts++}`).ports, hashes }
  }

  broker(index: number = 0): RunningBroker {
    return this.brokers[index] ?? assert.fail('the broker was not started')
  }

  client(credentials?: Credentials, broker: number = 0): EastGuardClient {
    const { host, port } = this.broker(broker).client
    return new EastGuardClient({ seeds: [`${host}:${port}`], credentials }, this.ports())
  }

  /** One connection, without the SDK's lookups and retries. */
  connection(credentials?: Credentials, broker: number = 0): BrokerConnection {
    const ports = this.ports()
    const logIn = loginOf(ports, credentials)
    const settings = {
      clientName: 'test',
      connectTimeoutMs: 5000,
      backoffMs: 1,
      backoffMaxMs: 1,
      logIn,
    }
    return new BrokerConnection(this.broker(broker).client, ports, settings, {
      clusterId: undefined,
    })
  }

  async user(name: string, ...grants: GrantSpec[]): Promise<EastGuardClient> {
    await this.access.createUser(name, PASSWORD)
    await this.access.grant(name, grants)
    return this.client(login(name))
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => void this.world.clock.after(ms, resolve))
  }

  /** The virtual milliseconds that `work` takes. */
  async timed(work: () => Promise<unknown>): Promise<number> {
    const began = this.world.clock.monotonic()
    await work()
    return this.world.clock.monotonic() - began
  }
}

export async function secured(
  brokers: number,
  run: (cluster: SecuredCluster) => Promise<void>,
): Promise<void> {
  const cluster = new SecuredCluster()
  cluster.world.clock.after(300_000, () => assert.fail('the test ran out of virtual time'))
  await driven(cluster.world.clock, async () => {
    await Promise.all(Array.from({ length: brokers }, (_, index) => cluster.start(index, REQUIRED)))
    await run(cluster)
  })
}

export { hashes, login, outcomeOf, PASSWORD, REQUIRED, topicGrant } from '../../support/access.ts'
