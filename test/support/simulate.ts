// Runs a test on a simulated cluster in virtual time.

import { observeAssertions } from '../../src/base/assert.ts'
import { Cluster, type ClusterSetup, settingsOf } from '../../src/sim/cluster.ts'
import { type NetworkConditions, simWorld } from '../../src/sim/world.ts'
import { hashes } from './access.ts'
import { driven } from './virtual-time.ts'

export interface TestSetup extends ClusterSetup {
  /** The brokers to start before the test. Default: 3. */
  readonly brokers?: number
  /** Default: 1. */
  readonly seed?: number
  readonly network?: NetworkConditions
  /** Called before the brokers start. */
  readonly prepare?: (cluster: Cluster) => void
  /** A pause between the start of the brokers and the test. */
  readonly warmUpMs?: number
  /** Default: five minutes. */
  readonly deadlineMs?: number
}

type TestBody = (cluster: Cluster) => Promise<void>

/** Simulations pack single segments on odd seeds, and a test gets the product's default. */
const DEFAULTS: TestSetup = { hashes, keepsLogs: true, settings: { packSegmentsMin: undefined } }

/**
 * Later setups take precedence, and their `settings` are merged. A violation, such as a fatal
 * broker error or a failed assertion, fails the test at once.
 */
export function simulate(...args: [...setups: TestSetup[], body: TestBody]): Promise<void> {
  const body = args.at(-1) as TestBody
  const setups = [DEFAULTS, ...(args.slice(0, -1) as TestSetup[])]
  const setup: TestSetup = Object.assign({}, ...setups)
  const { brokers = 3, seed = 1, warmUpMs, deadlineMs = 300_000 } = setup
  const world = simWorld(seed, setup.network)
  let stopObserving = (): void => {}
  const run = (resolve: () => void, reject: (error: unknown) => void): void => {
    const violation = (what: string): void => reject(new Error(what))
    stopObserving = observeAssertions(reject)
    world.clock.after(deadlineMs, () => violation(`not done in ${deadlineMs} ms of virtual time`))
    const cluster = new Cluster(
      world,
      { trace: () => {}, violation },
      { ...setup, brokers: 0, settings: (broker) => settingsOf(setups, broker) },
    )
    setup.prepare?.(cluster)
    cluster
      .startAll(brokers)
      .then(() => (warmUpMs === undefined || brokers === 0 ? undefined : cluster.sleep(warmUpMs)))
      .then(() => body(cluster))
      .then(resolve, reject)
  }
  return driven(world.clock, () => new Promise<void>(run)).finally(() => stopObserving())
}

/** The virtual milliseconds that `work` takes. */
export async function timed(cluster: Cluster, work: () => Promise<unknown>): Promise<number> {
  const beganMs = cluster.now
  await work()
  return cluster.now - beganMs
}

/** The messages that the brokers have logged at that level. */
export function warningsIn({ logs }: Cluster): string[] {
  return logs.filter(({ level }) => level === 'warn').map(({ message }) => message)
}

/** Closes the shared client and stops all brokers. */
export async function shutDown({ client, machines }: Cluster): Promise<void> {
  await client.close()
  await Promise.all(machines.map((machine) => machine.stop()))
}

/** The message of an alert that is pending or firing. */
export async function alertOf({ admin }: Cluster, name: string): Promise<string | undefined> {
  return (await admin.listAlerts()).find((alert) => alert.name === name)?.message
}
