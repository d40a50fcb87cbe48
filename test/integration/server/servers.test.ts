// Servers with several cores: placement, defaults, stops, failures and the operator's commands.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromUtf8 } from '../../../src/base/bytes.ts'
import type { ApiBrokers } from '../../../src/model/http-api.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { injectHalfFailure } from '../../../src/sim/faults/half-failures.ts'
import type { Server } from '../../../src/sim/server.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { CREATE_TOPICS } from '../../../src/wire/kafka/messages/create-topics.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import { runCli } from '../../support/cli/simulated.ts'
import { readAll } from '../../support/client/read.ts'
import { numbers } from '../../support/groups/records.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import { kafkaListener, WITH_HTTP } from '../../support/setups.ts'
import { alertOf, simulate, timed } from '../../support/simulate.ts'
import { SATURATING, untilRelieved, withLoad } from '../broker/elastic/work-support.ts'
import { HttpClient } from '../listeners/http/client.ts'
import { Servers, withServers } from './servers.ts'

const RANGES = 12
const DAY_MS = 86_400_000
const WITH_KAFKA = { settings: (broker: number) => ({ kafka: kafkaListener(broker) }) }

function ascending(a: number, b: number): number {
  return a - b
}

/** The topic `t`, with one partition per range and short segments. */
class Records {
  private readonly cluster: Cluster
  private written = 0

  constructor(cluster: Cluster) {
    this.cluster = cluster
  }

  static async create(cluster: Cluster, segmentEntries: number = 2): Promise<Records> {
    const policy = { partitions: RANGES, ranges: RANGES, segmentEntries, retentionMs: -1 }
    await cluster.admin.createTopic('t', { policy })
    const records = new Records(cluster)
    await records.write(3)
    return records
  }

  async write(rounds: number = 1): Promise<void> {
    await using producer = this.cluster.client.producer({ acks: 'all', lingerMs: 0 })
    for (const _ of numbers(rounds)) {
      const value = String(this.written++)
      await Promise.all(
        numbers(RANGES).map((partition) => producer.send({ topic: 't', partition, value })),
      )
    }
  }

  async assertAll(): Promise<void> {
    const read = numbers(RANGES).map((): number[] => [])
    for (const { partition, value } of await readAll(this.cluster.client, 't'))
      read[partition]?.push(Number(fromUtf8(value ?? new Uint8Array())))
    for (const values of read) assert.deepEqual(values, numbers(this.written))
  }
}

function numbersOf({ cores }: Server, brokers: readonly { nodeId: string; nodeNumber: number }[]) {
  return cores.map(({ nodeId }) => brokers.find((one) => one.nodeId === nodeId)?.nodeNumber ?? 0)
}

/** The replicas of the successors that coordinators have tried since the log had `from` lines. */
function stagedSince({ logs }: Cluster, from: number): readonly NodeId[] {
  return logs
    .slice(from)
    .flatMap(({ message, fields }) =>
      message === 'staging the next segment' ? (fields['replicas'] as NodeId[]) : [],
    )
}

test('a lone server stores each record once, spreads ranges and shards over its cores, and is healthy', () =>
  withServers([4], {}, async (servers, cluster) => {
    await Records.create(cluster)
    const open = (await servers.segments('t')).filter(({ state }) => state === 'open')
    assert.deepEqual(
      servers.at(0).nodeIds.map((node) => open.filter((s) => s.replicas.join() === node).length),
      [3, 3, 3, 3],
    )
    const { brokers, underReplicated } = await cluster.admin.describeCluster()
    assert.equal(underReplicated, 0)
    assert.equal(
      brokers.reduce((sum, { shards }) => sum + shards, 0),
      8,
    )
    assert.ok(brokers.filter(({ leads }) => leads > 0).length >= 3)
    await assert.rejects(cluster.admin.createTopic('u', { policy: { replicationFactor: 2 } }), {
      code: 'NOT_ENOUGH_BROKERS',
      message: /the cluster has 1 server to hold them/,
    })
    await cluster.sleep(20_000)
    assert.deepEqual(await cluster.admin.listAlerts(), [])
    assert.match((await servers.cli('describe-cluster')).out, /can lose no server.*\nsettled\n$/)
  }))

test('a lone server stops without handing anything over, and starts again with every record', () =>
  withServers([3], {}, async (servers, cluster) => {
    const records = await Records.create(cluster, 1000)
    const from = cluster.logs.length
    const ms = await timed(cluster, () => servers.at(0).stop())
    assert.ok(ms < 500, `${ms} ms`)
    assert.deepEqual(stagedSince(cluster, from), [])
    await servers.start()
    await records.write()
    await records.assertAll()
  }))

test('a lone server stops promptly while its segments roll under load [long]', () =>
  withServers([3], {}, async (servers, cluster) => {
    const records = await Records.create(cluster)
    for (const stopAtMs of [20, 33, 47]) {
      const writing = records.write(12)
      await cluster.sleep(stopAtMs)
      const ms = await timed(cluster, () => servers.at(0).stop())
      assert.ok(ms < 1500, `${ms} ms`)
      await servers.start()
      await writing
    }
    await records.assertAll()
  }))

test('a saturated core of a lone server splits its topic over the other cores [long]', () =>
  withLoad({ brokers: 1 }, async (load, cluster) => {
    await new Servers(cluster, [2]).start()
    await load.create('t', { replicationFactor: 1 })
    load.produce({ topic: 't', rate: SATURATING })
    await untilRelieved(load)
    assert.deepEqual((await load.leaders('t')).toSorted(ascending), [0, 1])
  }))

test('a saturated leader hands a range to a core of its own server [long]', () =>
  withLoad({}, async (load, cluster) => {
    const servers = new Servers(cluster, [1, 1, 1])
    await load.create('t')
    const [leader = 0] = await load.leaders('t')
    for (const broker of numbers(3)) if (broker !== leader) load.background.set(broker, 0.7)
    servers.at(leader).addCore()
    await servers.start()
    load.produce({ topic: 't', rate: SATURATING })
    await cluster.until(
      'the new core leads',
      async () => (await load.leaders('t')).includes(3),
      120_000,
    )
  }))

test('the balancer gives a new core its share of the existing ranges [long]', () =>
  withServers([1, 1, 1], {}, async (servers, cluster) => {
    const records = await Records.create(cluster, 1000)
    for (const server of servers.all) {
      await server.stop()
      server.addCore()
      await servers.start()
    }
    const isEven = async (): Promise<boolean> =>
      (await cluster.admin.describeUsage()).every(
        ({ rangesLed, openReplicas }) =>
          Math.abs(rangesLed - 2) <= 1 && Math.abs(openReplicas - 6) <= 1,
      )
    await cluster.until('the cores are even', isEven, 120_000)
    await records.assertAll()
  }))

test('replicas and voters follow the number of servers as a lone one is joined by others [long]', () =>
  simulate({ brokers: 0, settings: { defaultReplicationFactor: 3 } }, async (cluster) => {
    const servers = new Servers(cluster, [3, 2, 2])
    const startAndCount = async (index: number): Promise<readonly number[]> => {
      servers.at(index).start()
      await cluster.until('it is ready', () => servers.at(index).ready, 20_000)
      await cluster.admin.createTopic('t', { ifNotExists: true })
      await cluster.sleep(20_000)
      const { policy } = await cluster.admin.describeTopic('t')
      const { brokers, shards, underReplicated } = await cluster.admin.describeCluster()
      const votes = brokers.reduce((sum, broker) => sum + broker.shards, 0)
      return [policy.replicationFactor, votes / shards, underReplicated]
    }
    assert.deepEqual(await startAndCount(0), [1, 1, 0])
    assert.deepEqual(await startAndCount(1), [2, 1, 0])
    assert.deepEqual(await startAndCount(2), [3, 3, 0])
  }))

test('six cores on three servers have three voters and a margin of one server, which can-stop takes whole', () =>
  withServers([2, 2, 2], {}, async (servers, cluster) => {
    await Records.create(cluster)
    await servers.settle()
    const { brokers: margin, voters } = await cluster.admin.describeMargin()
    assert.deepEqual([margin, voters], [1, 3])
    const risksOf = async (...nodes: readonly NodeId[]): Promise<number> =>
      (await cluster.admin.describeMargin(nodes)).risks.length
    assert.equal(await risksOf(...servers.at(0).nodeIds), 0)
    // Some two cores share no shard and no segment, but their servers do.
    for (const a of servers.at(0).nodeIds)
      for (const b of servers.at(1).nodeIds) assert.equal(await risksOf(a, b), 2)
    assert.match(
      (await servers.cli('can-stop b2/2')).out,
      /^server b2 \(brokers \d, \d\) can be stopped/,
    )
    const { out } = await servers.cli('describe-cluster')
    const rows = out
      .split('\n')
      .filter((line) => line.includes('alive'))
      .map((line) => line.split(/[^\w/]+/).slice(1))
    assert.deepEqual(rows.map(([server, , name]) => `${server} ${name}`).toSorted(), [
      'b1 b1',
      'b1 b1/2',
      'b2 b2',
      'b2 b2/2',
      'b3 b3',
      'b3 b3/2',
    ])
    assert.ok([0, 2, 4].every((at) => rows[at]?.[0] === rows[at + 1]?.[0]))
    assert.match(out, /the cluster can lose any one server\n/)
    const { brokers } = JSON.parse((await servers.cli('describe-cluster --json')).out) as {
      brokers: { node_id: string; server_id: string; core: number }[]
    }
    for (const { node_id, server_id, core } of brokers) {
      const { nodeIds } = servers.at(servers.indexOf(node_id))
      assert.deepEqual([server_id, node_id], [nodeIds[0], nodeIds[core - 1]])
    }
  }))

test('brokers that share only a host label hold replicas together, and are shown without servers', () =>
  withServers([1, 1, 1], { settings: { hostLabel: 'one' } }, async (servers, cluster) => {
    await Records.create(cluster)
    assert.ok((await servers.segments('t')).every(({ replicas }) => replicas.length === 3))
    for (const line of ['describe-cluster', 'describe-cluster --json', 'health'])
      assert.doesNotMatch((await servers.cli(line)).out, /server|core/)
  }))

test('a stopping server hands its ranges to other servers, even if one core is late [long]', () =>
  withServers([3, 1, 1], {}, async (servers, cluster) => {
    const records = await Records.create(cluster, 1000)
    const from = cluster.logs.length
    const [first, ...others] = servers.at(0).cores
    await Promise.all([
      first?.stop(),
      cluster.sleep(1000).then(() => Promise.all(others.map((core) => core.stop()))),
    ])
    const staged = stagedSince(cluster, from)
    assert.deepEqual(
      [...new Set(staged.map((node) => servers.indexOf(node)))].toSorted(ascending),
      [1, 2],
    )
    assert.ok((await timed(cluster, () => records.write())) < 500)
    await records.assertAll()
  }))

test('a fail-over tries no other core of the server that has failed [long]', () =>
  withServers([4, 1, 1], {}, async (servers, cluster) => {
    const records = await Records.create(cluster, 1000)
    const from = cluster.logs.length
    servers.at(0).powerOff()
    await records.write()
    await cluster.sleep(20_000)
    const staged = stagedSince(cluster, from)
    assert.deepEqual(
      [...new Set(staged.map((node) => servers.indexOf(node)))].toSorted(ascending),
      [1, 2],
    )
    await records.assertAll()
  }))

test('a server with most of the cores is the one that is excluded when its data ports close [long]', () =>
  withServers([4, 1, 1], {}, async (servers, cluster) => {
    const records = await Records.create(cluster, 1000)
    const to = [0, 3, 4, 5]
    const fault = { kind: 'closed-port', ports: [2923], isSilent: false } as const
    injectHalfFailure({ world: cluster.world, cluster }, { ...fault, from: [1, 2], to })
    injectHalfFailure({ world: cluster.world, cluster }, { ...fault, from: to, to: [1, 2] })
    for (const _ of numbers(15)) await Promise.all([records.write(), cluster.sleep(2000)])
    assert.deepEqual(
      [1, 2].map((broker) => cluster.machine(broker).isDegraded),
      [false, false],
    )
    const open = (await servers.segments('t')).filter(({ state }) => state === 'open')
    assert.ok(open.every(({ replicas }) => replicas.every((node) => servers.indexOf(node) > 0)))
    assert.ok((await timed(cluster, () => records.write())) < 500)
  }))

test('remove-broker refuses a drained further core without --core-only, and the last server', () =>
  withServers([2], {}, async (servers, cluster) => {
    await servers.cli('drain-broker b1/2')
    for (const [named, reason] of [
      ['b1/2', /add --core-only to remove that core, or name broker 1/],
      ['2', /add --core-only/],
      ['b1', /is the last server/],
    ] as const) {
      const { code, err } = await servers.cli(`remove-broker ${named} --yes`)
      assert.equal(code, 2)
      assert.match(err, reason)
    }
    const { brokers } = await cluster.admin.describeCluster()
    assert.deepEqual(
      brokers.map(({ role }) => role),
      ['draining', 'draining'],
    )
  }))

test('the removal of a running core announces no loss, and cannot be undone', () =>
  withServers([2], {}, async (servers, cluster) => {
    await Records.create(cluster)
    const removal = await servers.cli('remove-broker b1/2 --core-only --yes')
    for (const flags of ['--undo --core-only', '--undo']) {
      const { code, err } = await servers.cli(`drain-broker b1/2 ${flags}`)
      assert.equal(code, 1)
      assert.match(err, /was removed[^]*cannot be undone/)
    }
    assert.match(removal.err, /alone, so keep it running until they have moved/)
  }))

test('drain-broker takes the whole server of any core, and remove-broker that of a first core [long]', () =>
  withServers([2, 3, 1, 1], {}, async (servers, cluster) => {
    const records = await Records.create(cluster)
    const roles = async (): Promise<readonly string[]> =>
      (await cluster.admin.describeCluster()).brokers
        .flatMap(({ displayName, role }) => (role === 'member' ? [] : `${displayName} ${role}`))
        .toSorted()
    assert.match(
      (await servers.cli('drain-broker b2/3')).out,
      /^server b2 \(brokers .*\) is draining/,
    )
    await servers.settle()
    assert.deepEqual(await roles(), ['b2 draining', 'b2/2 draining', 'b2/3 draining'])
    await servers.cli('drain-broker b2 --undo')
    await servers.settle()
    assert.deepEqual(await roles(), [])
    assert.equal((await servers.cli('remove-broker b2/2 --yes')).code, 2)
    assert.equal((await servers.cli('remove-broker b2 --yes')).code, 0)
    await servers.settle()
    assert.deepEqual(await roles(), ['b2 removed', 'b2/2 removed', 'b2/3 removed'])
    const isEmpty = async (): Promise<boolean> =>
      (await servers.segments('t')).every(({ replicas }) =>
        replicas.every((node) => servers.indexOf(node) !== 1),
      )
    await cluster.until('the server holds nothing', isEmpty, 60_000)
    servers.at(1).kill()
    await records.assertAll()
  }))

for (const cores of [[3], [3, 1], [3, 1, 1]]) {
  test(`a removed core leaves its records and votes to its server's other cores (${cores.join(', ')} cores) [long]`, () =>
    withServers(cores, {}, async (servers, cluster) => {
      const records = await Records.create(cluster)
      const server = servers.at(0)
      assert.equal((await servers.cli('drain-broker b1 --core-only')).code, 2)
      for (const core of [3, 2]) {
        const { out } = await servers.cli(`remove-broker b1/${core} --core-only --yes`)
        assert.match(out, /^broker \d \(b1\/\d\) is permanently removed/)
        await cluster.until('the core holds nothing', () => server.cores.length < core, 90_000)
        await records.write()
      }
      await cluster.sleep(5000)
      await servers.settle()
      for (const { replicas } of await servers.segments('t'))
        assert.deepEqual(
          replicas.map((node) => servers.indexOf(node)).toSorted(ascending),
          numbers(cores.length),
        )
      assert.doesNotMatch((await servers.cli('describe-cluster')).out, /server/)
      await records.assertAll()
    }))
}

test('the removal of a lost core does not take its running server along by mistake [long]', () =>
  withServers([2, 1, 1], {}, async (servers, cluster) => {
    const lost = servers.at(0).cores[1] ?? assert.fail()
    const [, number] = numbersOf(servers.at(0), (await cluster.admin.describeCluster()).brokers)
    lost.wipe(0)
    const advice = await cluster.until(
      'an alert gives the command',
      async () =>
        /eg-cli (decommission-broker .*)/.exec((await alertOf(cluster, 'BrokerDown')) ?? '')?.[1],
      90_000,
    )
    assert.equal(advice, `decommission-broker ${number} --core-only`)
    for (const command of ['remove-broker', 'decommission-broker']) {
      const refused = await servers.cli(`${command} ${number} --yes`)
      assert.equal(refused.code, 2)
      assert.match(refused.err, /is only one core of server b1/)
    }
    assert.equal((await runCli(cluster, `${advice} --yes`)).code, 0)
    await servers.settle()
    const { brokers } = await cluster.admin.describeCluster()
    assert.equal(brokers.filter(({ role }) => role === 'member').length, 4)
  }))

test('one shard on two cores is settled, and two servers are not [long]', async () => {
  for (const [cores, ending] of [
    [[2], /\nsettled\n$/],
    [[2, 2], /not settled: one server keeps all metadata until a third one joins\n$/],
  ] as const) {
    await withServers(cores, { settings: { metadataShards: 1 } }, async (servers) =>
      assert.match((await servers.cli('describe-cluster')).out, ending),
    )
  }
})

test("Kafka's replica lists never name two cores of a server [long]", () =>
  withServers([3, 1, 1], WITH_KAFKA, async (servers, cluster) => {
    const { brokers } = await cluster.admin.describeCluster()
    const client = await connectKafka(cluster)
    const assignments = [{ brokerIds: numbersOf(servers.at(0), brokers) }]
    const { topics } = await client.call(CREATE_TOPICS, {
      topics: [{ name: 't', numPartitions: -1, replicationFactor: -1, assignments }],
    })
    assert.equal(topics[0]?.errorCode, KAFKA_ERROR.INVALID_REPLICA_ASSIGNMENT)
    assert.match(topics[0]?.errorMessage ?? '', /cores of one server/)
    await Records.create(cluster, 1000)
    await servers.at(2).stop()
    const serverOf = (id: number): number =>
      servers.indexOf(brokers.find(({ nodeNumber }) => nodeNumber === id)?.nodeId)
    const metadata = await client.call(METADATA, { topics: [{ name: 't' }] })
    assert.deepEqual(
      metadata.topics[0]?.partitions.map(({ replicaNodes }) =>
        replicaNodes.map(serverOf).toSorted(ascending),
      ),
      numbers(RANGES).map(() => [0, 1, 2]),
    )
  }))

test('the cores of a lone server do not confirm a wrong clock to each other [long]', () =>
  withServers([3], {}, async (servers, cluster) => {
    const policy = { partitions: RANGES, ranges: RANGES, segmentEntries: 1, retentionMs: DAY_MS }
    await cluster.admin.createTopic('t', { policy })
    const records = new Records(cluster)
    await records.write(2)
    await cluster.sleep(5000)
    await servers.at(0).stop()
    for (const core of servers.at(0).cores) core.setWall(365 * DAY_MS)
    await servers.start()
    await cluster.sleep(15_000)
    await records.assertAll()
  }))

test("the HTTP API names each broker's server and core [long]", () =>
  withServers([2, 1], { settings: WITH_HTTP }, async (servers, cluster) => {
    const [first, second] = servers.at(0).nodeIds
    const [other] = servers.at(1).nodeIds
    for (const request of ['GET /v1/cluster', 'GET /v1/brokers']) {
      const { brokers } = await new HttpClient(cluster).ok<ApiBrokers>(request)
      assert.deepEqual(
        new Map(brokers.map(({ nodeId, serverId, core }) => [nodeId, [serverId, core]])),
        new Map([
          [first, [first, 1]],
          [second, [first, 2]],
          [other, [other, 1]],
        ]),
      )
    }
  }))

test('a slow server leaves its segments, although it has most of the cores [long]', () =>
  withServers([4, 1, 1], {}, async (servers, cluster) => {
    const records = await Records.create(cluster, 1000)
    await cluster.sleep(10_000)
    const { cores } = servers.at(0)
    for (const core of cores) core.slowDown(400, 60_000)
    const untilMs = cluster.now + 30_000
    while (cluster.now < untilMs) await Promise.all([records.write(), cluster.sleep(250)])
    assert.deepEqual(
      cluster.machines.map(({ isDegraded }) => isDegraded),
      [true, false, false, true, true, true],
    )
    assert.ok((await timed(cluster, () => records.write())) < 100)
  }))

test('a recovery puts the successors of lost segments on distinct servers [long]', () =>
  withServers([3, 1, 1], {}, async (servers, cluster) => {
    await Records.create(cluster, 1000)
    servers.at(1).powerOff()
    servers.at(2).powerOff()
    await cluster.sleep(30_000)
    await cluster.admin.recoverMetadata(['b2', 'b3'])
    const open = (await servers.segments('t')).filter(({ state }) => state === 'open')
    assert.deepEqual(
      open.map(({ replicas }) => replicas.map((node) => servers.indexOf(node))),
      numbers(RANGES).map(() => [0]),
    )
  }))

test('a broker cannot change its server', () =>
  withServers([2, 1], {}, async (servers, cluster) => {
    const id = servers.at(0).first.nodeId as NodeId
    await assert.rejects(cluster.start(1, { settings: { server: { id, core: 2, cores: 3 } } }), {
      code: 'DATA_DIR_MISMATCH',
      message: /is core 1 of server \w+, but was started as core 3/,
    })
    await assert.rejects(cluster.start(2, { settings: { server: undefined } }), {
      code: 'DATA_DIR_MISMATCH',
      message: /is core 2 of server \w+, but was started as core 1/,
    })
  }))
