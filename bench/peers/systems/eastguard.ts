// EastGuard with default settings. Variant `ranges` has a range per partition. Variants `kafka`,
// `go`, `java` and `tools` use the Kafka listener, with the same client code as Apache Kafka.
// BENCH_WAL_DIR names a directory below which each broker gets a `wal_dir`.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { unsettled } from '../../../src/cli/commands/settled.ts'
import { EastGuard, type Producer } from '../../../src/index.ts'
import { BROKER_BUILD, metricsOf, statusOf } from '../../../test/support/broker-process.ts'
import { ADMIN, Deployment, loginAs, SERVICE } from '../../../test/support/deployment.ts'
import { openSegments } from '../../replicas.ts'
import { sdkClients } from '../sdk-clients.ts'
import { HOST } from '../servers.ts'
import type { StartSystem, System } from '../types.ts'
import { sdkWriters } from '../writers.ts'
import { kafkaClient } from './kafka-client.ts'

const BIN = fileURLToPath(new URL('../../../bin/', import.meta.url))
const PORTS_PER_CORE = 5
const WAL_PARENT = process.env['BENCH_WAL_DIR']

export const startEastGuard: StartSystem = async (servers, nodes, variant, cores, isSecured) => {
  const deployment = isSecured ? new Deployment({ topics: ['*'], groups: ['*'] }) : undefined
  const ports: Record<'client' | 'cluster' | 'data' | 'http' | 'kafka', number>[] = []
  while (ports.length < nodes) {
    const at = await servers.portRange(cores * PORTS_PER_CORE)
    ports.push({ client: at, cluster: at + 1, data: at + 2, http: at + 3, kafka: at + 4 })
  }
  const usesKafka = variant !== undefined && variant !== 'ranges'
  const checkReady = async ({ http }: { readonly http: number }): Promise<void> => {
    const status = await statusOf(HOST, http, '/readyz', deployment?.ca)
    if (status !== 200) throw new Error(`/readyz has status ${status}`)
  }
  const launch = async ({ kafka, ...own }: (typeof ports)[number]): Promise<void> => {
    const founder = ports[0]?.cluster
    const index = ports.findIndex(({ client }) => client === own.client)
    const args = [
      'server',
      `--data-dir=${own.client}`,
      `--host=${HOST}`,
      `--cores=${cores}`,
      `--core-port-step=${PORTS_PER_CORE}`,
      `--host-label=broker-${own.client}`,
      ...Object.entries(own).map(([kind, port]) => `--${kind}-port=${port}`),
      ...(WAL_PARENT === undefined ? [] : [`--wal-dir=${servers.extraDir(WAL_PARENT)}`]),
      ...(usesKafka ? [`--kafka-port=${kafka}`] : []),
      ...(own.cluster === founder ? [] : [`--join-seed-nodes=${HOST}:${founder}`]),
      '--backup-interval-ms=0',
    ]
    servers.launch(`${BROKER_BUILD}/bin/eastguard.js`, args, deployment?.processOptions(index).env)
    await servers.retry(() => checkReady(own))
  }
  for (const group of [ports.slice(0, 1), ports.slice(1)]) await Promise.all(group.map(launch))
  const seeds = ports.map(({ client }) => `${HOST}:${client}`)
  await deployment?.addService(seeds)
  const env = { ...process.env, ...(isSecured && loginAs('admin').env) }
  const wait = [`${BIN}eg-cli.js`, 'describe-cluster', '--wait=120', `--seeds=${seeds.join()}`]
  return {
    ...(usesKafka
      ? kafkaClient(
          servers,
          ports.map(({ kafka }) => kafka),
          variant,
          isSecured,
        )
      : sdkClient(seeds, variant === 'ranges', isSecured)),
    async createSplit(topic, partitions) {
      await using client = new EastGuard({ ...(isSecured && ADMIN), seeds })
      const ranges = Math.min(partitions, nodes * cores)
      const policy = { partitions, replicationFactor: nodes, rangeMode: 'fixed', ranges } as const
      await client.admin().createTopic(topic, { policy })
    },
    async leaders(topics) {
      await Promise.all(ports.map(checkReady))
      await using client = new EastGuard({ ...(isSecured && ADMIN), seeds })
      const info = await client.admin().describeCluster()
      const reasons = unsettled(info)
      if (reasons.length > 0) throw new Error(reasons.join('; '))
      const views = await client.admin().describeTopics(topics)
      return topics.map((topic) => {
        const [open] = views.filter(({ name }) => name === topic).flatMap(openSegments)
        const leader = info.brokers.find(({ nodeId }) => nodeId === open?.replicas[0])
        return ports.findIndex(({ client: port }) => port === leader?.clientPort)
      })
    },
    settle: () => promisify(execFile)(process.execPath, wait, { env }),
    async brokerTotals() {
      const pages = await Promise.all(
        ports.map(({ http }) => metricsOf(HOST, http, deployment?.ca)),
      )
      const total = (name: string): number => {
        const lines = pages.join('').matchAll(new RegExp(`^eastguard_${name}(?:{.*})? (.*)`, 'gm'))
        return [...lines].reduce((sum, [, value]) => sum + Number(value), 0)
      }
      return {
        syncs: total('wal_sync_seconds_count'),
        syncSeconds: total('wal_sync_seconds_sum'),
        requests: total('request_duration_seconds_count'),
      }
    },
    // Unless a workload ends a broker, each of these rolls replaced a follower that was only late.
    counts: () => ({
      'follower-failed log lines':
        servers
          .logs()
          .join('')
          .match(/follower-failed.*/g)?.length ?? 0,
    }),
  }
}

function sdkClient(seeds: string[], rangePerPartition: boolean, isSecured?: boolean): System {
  const client = new EastGuard({ ...(isSecured && ADMIN), seeds })
  const producer = client.producer({ acks: 'all' })
  const transactional: Producer[] = []
  return {
    startClients: (plans) => sdkClients({ ...(isSecured && SERVICE), seeds }, plans),
    startWriters: (records, perSecond) => sdkWriters(client, records, perSecond),
    transaction(number, work) {
      const own = (transactional[number] ??= client.producer({
        transactionalId: `bench-${number}`,
      }))
      return own.transaction((tx) =>
        work((topic, key, value) => tx.send({ topic, key: key ?? null, value })),
      )
    },
    create(topic, partitions) {
      const ranges = rangePerPartition && { rangeMode: 'fixed' as const, ranges: partitions }
      const policy = { partitions, replicationFactor: seeds.length, ...ranges }
      return client.admin().createTopic(topic, { policy })
    },
    send: (topic, key, value) => producer.send({ topic, key: key ?? null, value }),
    async consume(topic, count) {
      let left = count
      for await (const _ of client.consumer({ topic })) if (--left === 0) break
    },
  }
}
