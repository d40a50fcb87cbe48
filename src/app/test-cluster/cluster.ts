// `startCluster`: several broker processes on this machine that form one cluster.

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import { EastGuardError } from '../../base/errors.ts'
import type { ClientOptions, ClusterInfo } from '../../client/api.ts'
import { defaultVoters } from '../../model/cluster/quorums.ts'
import { EastGuard } from '../client.ts'
import { movedTime } from '../test-time/moved-time.ts'
import { ChildBroker } from './broker.ts'
import { brokerConfig, loadTestConfig } from './config.ts'
import { PortPool } from './port-pool.ts'
import type { TestCluster, TestClusterOptions } from './types.ts'

const BROKERS_MAX = 15
const TIMEOUT_MS_MAX = 2 ** 31 - 1
const POLL_MS = 25

/**
 * Starts a cluster on 127.0.0.1 and resolves when its metadata is fully replicated. `stop()` (or
 * `await using`) ends it and removes its data. Leaves nothing behind when it rejects.
 */
export async function startCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  checkObject('the options', options)
  const {
    brokers: count = 3,
    timeoutMs = 60_000,
    config = {},
    client = {},
    kafka = false,
    ...rest
  } = options
  const [unknown] = Object.keys(rest)
  if (unknown !== undefined)
    refuse('an option', 'brokers, config, client, kafka or timeoutMs', unknown)
  checkInteger('brokers', count, BROKERS_MAX)
  checkInteger('timeoutMs', timeoutMs, TIMEOUT_MS_MAX)
  checkObject('client', client)
  if (typeof kafka !== 'boolean') refuse('kafka', 'true or false', kafka)

  const dir = await mkdtemp(join(tmpdir(), 'eastguard-'))
  const pool = new PortPool()
  const brokers: ChildBroker[] = []
  const configs: { readonly rackLabel: string; readonly metadataReplicationFactor: number }[] = []
  const broker = (index: number): ChildBroker =>
    brokers[index] ?? refuse('a broker index', `0 to ${count - 1}`, index)
  const healthy = async (): Promise<void> => {
    const deadline = performance.now() + timeoutMs
    const byDefault = defaultVoters(configs.map(({ rackLabel }) => rackLabel))
    const asked = configs.map(
      ({ metadataReplicationFactor }) => metadataReplicationFactor || byDefault,
    )
    const voters = Math.min(count, Math.max(...asked))
    for (const each of brokers) await waitForHealth(each, { brokers, voters, client, deadline })
  }
  const remove = async (): Promise<void> => {
    await Promise.all(brokers.map((each) => each.close()))
    await Promise.all([pool.release(), rm(dir, { recursive: true, force: true })])
  }
  try {
    for (let index = 0; index < count; index++) {
      const name = `broker-${index + 1}`
      const custom = typeof config === 'function' ? config(index) : config
      checkObject('config', custom)
      const own = await brokerConfig(name, kafka ? { kafka_port: 0, ...custom } : custom, pool)
      configs.push(loadTestConfig(own.config).config)
      const peers = (): string[] => brokers.toSpliced(index, 1).map((each) => each.clusterAddress)
      brokers.push(new ChildBroker({ ...own, name, dataDir: join(dir, name), timeoutMs, peers }))
    }
    const founded = broker(0).start([])
    const joined = brokers.slice(1).map((each) => each.start([broker(0).clusterAddress], founded))
    await Promise.all([founded, ...joined])
    await healthy()
  } catch (error) {
    await remove()
    throw error
  }
  const seeds = brokers.map(({ address }) => address)
  const kafkaBrokers = brokers.flatMap(({ host, ports: { kafka_port: port } }) =>
    port === undefined ? [] : [`${host}:${port}`],
  )
  const { advanceTime, now, ...time } = movedTime(broker(0).clusterId, 0, async (shiftMs) =>
    (await Promise.all(brokers.map((each) => each.shiftTo(shiftMs)))).every(Boolean),
  )
  const stop = (): Promise<void> => {
    time.stop()
    return remove()
  }
  return {
    seeds,
    kafkaBrokers,
    brokers,
    broker,
    healthy,
    advanceTime,
    now,
    stop,
    [Symbol.asyncDispose]: stop,
  }
}

interface HealthCheck {
  readonly brokers: readonly ChildBroker[]
  /** Expected voters per metadata shard. */
  readonly voters: number
  readonly client: ClientOptions
  readonly deadline: number
}

/** Polls one broker until it reports a healthy cluster. */
async function waitForHealth(broker: ChildBroker, check: HealthCheck): Promise<void> {
  const client = new EastGuard({ ...check.client, seeds: [broker.address] })
  try {
    for (;;) {
      const down = check.brokers.find(({ pid }) => pid === undefined)
      if (down !== undefined) {
        throw new EastGuardError('BROKER_STOPPED', `${down.name} is down: restart it first`)
      }
      const problem = healthProblem(await client.admin().describeCluster(), check)
      if (problem === undefined) return
      if (performance.now() > check.deadline) {
        throw new EastGuardError('TIMEOUT', `${broker.name} still reports that ${problem}`)
      }
      await sleep(POLL_MS)
    }
  } finally {
    await client.close()
  }
}

function healthProblem(info: ClusterInfo, { brokers, voters }: HealthCheck): string | undefined {
  const alive = info.brokers.filter(({ state }) => state === 'alive')
  if (alive.length < brokers.length) return `${alive.length} of ${brokers.length} brokers are alive`
  if (info.shardsLed < info.shards) return 'a metadata shard has no leader'
  // A shard grows from one voter to three at once, so two brokers keep a single copy.
  const expected = info.shards * (voters === 2 ? 1 : voters)
  if (alive.reduce((sum, { shards }) => sum + shards, 0) < expected) {
    return 'the metadata is not fully replicated'
  }
  if (info.unavailable > 0) return 'a range is unavailable'
  return info.underReplicated > 0 ? 'a range is under-replicated' : undefined
}

function checkObject(name: string, value: unknown): void {
  if (Object.prototype.toString.call(value) !== '[object Object]') refuse(name, 'an object', value)
}

function checkInteger(name: string, value: number, max: number): void {
  if (Number.isInteger(value) && value >= 1 && value <= max) return
  refuse(name, `a whole number from 1 to ${max}`, value)
}

function refuse(name: string, expected: string, value: unknown): never {
  const message = `startCluster: ${name} must be ${expected}, not ${inspect(value)}`
  throw new EastGuardError('INVALID_ARGUMENT', message)
}
