// No send may fail through a kill, a return and a rolling restart, and every topic must then hold
// exactly what was acknowledged, in order.

import assert from 'node:assert/strict'
import * as thisSdk from '../../../src/index.ts'
import { previousSdk } from '../../compat/checkout.ts'
import { readValues } from '../../support/client/read.ts'
import { type LocalBroker, LocalCluster } from '../../support/local-cluster.ts'
import { kill, rollingRestart, startAgain } from './events.ts'
import { createTopics, forEachTopic, Load } from './load.ts'
import { kafkaWriter, sdkWriter, type Writer } from './writers.ts'

export const CLIENTS = ['this SDK', 'the previous SDK', 'KafkaJS'] as const
type Client = (typeof CLIENTS)[number]

const SENDS_PER_SECOND = 50

interface Scenario {
  /** They write at the same time, each to topics of its own. */
  readonly clients: readonly Client[]
  readonly topicsEach: number
  readonly flags?: readonly string[]
}

export async function runScenario({ clients, topicsEach, flags = [] }: Scenario): Promise<void> {
  const cluster = await LocalCluster.form({
    brokers: 3,
    kafka: true,
    flags: ['--log-level=warn', ...flags],
  })
  const loads: Load[] = []
  const writeAll = async (): Promise<void> => {
    const startMs = performance.now()
    await Promise.all(loads.map((load) => load.writeAll()))
    const [at, took] = [startMs, performance.now() - startMs].map((ms) => (ms / 1000).toFixed(1))
    console.log(`at ${at} s, a write to every topic took ${took} s`)
    for (const [i, { failures }] of loads.entries()) {
      assert.equal(failures.length, 0, `sends of ${clients[i]} failed: ${String(failures[0])}`)
    }
  }
  try {
    await using client = new thisSdk.EastGuard({ seeds: cluster.seeds })
    for (const [i, name] of clients.entries()) {
      const topics = await createTopics(client, `client-${i}`, topicsEach)
      loads.push(new Load(await writerOf(name, cluster), topics))
    }
    await writeAll()
    for (const load of loads) load.start(SENDS_PER_SECOND)
    // The first broker is also the clients' first seed.
    const victim = cluster.brokers[0] as LocalBroker
    await kill(cluster, victim, writeAll)
    await startAgain(cluster, victim, writeAll)
    await rollingRestart(cluster, writeAll)
    await Promise.all(loads.map((load) => load.stop()))
    await writeAll()
    for (const load of loads) await verify(client, load)
  } catch (error) {
    for (const { name, process } of cluster.brokers)
      console.log(`== ${name}\n${process?.log() ?? ''}`)
    throw error
  } finally {
    await Promise.all(loads.map((load) => load.stop()))
    await Promise.allSettled(loads.map(async ({ writer }) => writer[Symbol.asyncDispose]()))
    await cluster.close()
  }
}

async function writerOf(client: Client, cluster: LocalCluster): Promise<Writer> {
  if (client === 'KafkaJS') return kafkaWriter(cluster)
  if (client === 'this SDK') return sdkWriter(thisSdk, cluster)
  return sdkWriter(await previousSdk(), cluster)
}

function verify(client: thisSdk.EastGuard, { acknowledged, writer }: Load): Promise<void> {
  return forEachTopic([...acknowledged.keys()], async (topic) => {
    const stored = await readValues(client, topic)
    const values = writer.mayRepeat ? [...new Set(stored)] : stored
    assert.deepEqual(values, acknowledged.get(topic), `the records of ${topic}`)
  })
}
