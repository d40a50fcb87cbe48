// Takes three servers from the previous release to two cores each, and then through a kill, a rolling
// restart, a change of `cores` and a replacement, under SDK and Kafka load with TLS and logins.

import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Kafka, logLevel } from 'kafkajs'
import { flagOf } from '../../src/app/config/key.ts'
import { unsettled } from '../../src/cli/commands/settled.ts'
import { EastGuard } from '../../src/index.ts'
import { type BrokerProcess, furtherCores } from '../support/broker-process.ts'
import { type CoresServer, coresServer } from '../support/cores-server.ts'
import { ADMIN, Deployment, loginAs, SERVICE } from '../support/deployment.ts'
import { tempDir } from '../support/temp-dir.ts'
import { pause, within } from '../support/time.ts'
import { retry } from '../system/clients/matrix/recipes/kafkajs.ts'
import { buildCommit, PREVIOUS_RELEASE } from './checkout.ts'
import { ExactlyOnceWriter, isCoordinatorLost, isNotCoordinator } from './exactly-once-writer.ts'
import {
  COMPACTED,
  LIMIT_BYTES,
  LIMITED,
  LOAD_NEEDS,
  Load,
  TRANSACTIONAL_IDS,
} from './upgrade-load.ts'

const SETTLE_MS = 180_000
const STEP_RECORDS = 2000
/** The errors with which a kafkajs commit or abort may fail during each fault. */
const END_ERRORS = { none: () => false, stop: isNotCoordinator, kill: isCoordinatorLost }

interface Server extends CoresServer {
  readonly name: string
  process?: BrokerProcess
}

/** Three servers, and the procedures of docs/operate/maintain.md and docs/reference/cores.md. */
async function threeServers(t: TestContext, closeClients: () => Promise<unknown>) {
  const dir = tempDir('cores')
  const deployment = new Deployment({
    ...LOAD_NEEDS,
    managedTopics: ['transfers'],
    transactionalIds: TRANSACTIONAL_IDS,
  })
  const servers: Server[] = []
  for (const name of ['a', 'b', 'c'])
    servers.push({ name, ...(await coresServer(join(dir, name))) })
  const config = {
    ...deployment.config,
    join_seed_nodes: servers.map(({ clusterPort }) => `127.0.0.1:${clusterPort}`).join(),
    http_tls: 'off',
    retention_check_ms: '1s',
    upgrade_finalization: 'manual',
  }
  const flags = Object.entries(config).map(([key, value]) => `${flagOf(key)}=${value}`)
  const seeds = servers.map(({ port }) => `127.0.0.1:${port}`)
  const client = new EastGuard({ ...ADMIN, seeds })
  const service = new EastGuard({ ...SERVICE, seeds })
  const admin = client.admin()
  const start = async (server: Server, cores: number, program?: string): Promise<void> => {
    server.process = await server.start(
      cores,
      [...flags, `--display-name=${server.name}`, `--rack-label=zone-${server.name}`],
      program,
    )
    await server.process.ready(SETTLE_MS)
  }
  const end = async ({ process }: Server, signal: NodeJS.Signals): Promise<void> => {
    process?.child.kill(signal)
    assert.equal(await process?.exited, signal === 'SIGKILL' ? signal : 0, process?.log())
    assert.doesNotMatch(process?.log() ?? '', /an assertion failed|this is a bug/)
  }
  const settle = async (alive: number): Promise<void> => {
    let problems = ''
    await within(
      SETTLE_MS,
      () => `the cluster settles: ${problems}`,
      async () => {
        const info = await admin.describeCluster()
        const count = info.brokers.filter(({ state }) => state === 'alive').length
        problems = [
          ...unsettled(info, await admin.describeMargin()),
          ...(count === alive ? [] : [`${count} are alive`]),
        ].join('; ')
        return problems === ''
      },
      500,
    )
  }
  const idOf = async (name: string) => {
    const { brokers } = await admin.describeCluster()
    const found = brokers.find((each) => each.displayName === name && each.state === 'alive')
    return (found ?? assert.fail(`${name} is not alive`)).nodeId
  }
  t.after(async () => {
    await closeClients()
    await Promise.all([client.close(), service.close()])
    for (const { name, process } of servers) {
      // Only a failure leaves servers running.
      if (process?.child.exitCode !== 0)
        t.diagnostic(`${name} has said:\n${process?.log().slice(-8000)}`)
      process?.child.kill('SIGKILL')
    }
  })
  const kafka = new Kafka({
    brokers: servers.map(({ kafkaPort }) => `127.0.0.1:${kafkaPort}`),
    ...loginAs('service').kafkajs,
    logLevel: logLevel.NOTHING,
    retry,
  })
  const addService = () => deployment.addService(seeds)
  return { servers, client, service, addService, admin, kafka, start, end, settle, idOf }
}

async function valuesOf(client: EastGuard, topic: string): Promise<string[]> {
  const values: string[] = []
  for await (const { partition, value } of client.consumer({ topic, stopAtEnd: true }))
    if (partition === 0) values.push(String(value))
  return values
}

/** Commits numbered transactions over four ranges with the SDK, and aborts every third. */
function transact(client: EastGuard): () => Promise<void> {
  const committed: string[] = []
  let isStopped = false
  const run = async (): Promise<void> => {
    const policy = { partitions: 4, rangeMode: 'fixed', ranges: 4 } as const
    await client.admin().createTopic('transfers', { policy })
    await using producer = client.producer({ transactionalId: 'transfers' })
    const abort = new Error('aborted')
    for (let round = 1; !isStopped; round++, await pause(100)) {
      const values = [0, 1, 2, 3].map((partition) => `${round} ${partition}`)
      try {
        await producer.transaction(async (tx) => {
          await Promise.all(
            values.map((value, partition) => tx.send({ topic: 'transfers', partition, value })),
          )
          if (round % 3 === 0) throw abort
        })
        committed.push(...values)
      } catch (error) {
        if (error !== abort) throw error
      }
    }
  }
  const running = run()
  running.catch(() => {})
  return async () => {
    isStopped = true
    await running
    const stored: string[] = []
    for await (const { value } of client.consumer({ topic: 'transfers', stopAtEnd: true }))
      stored.push(String(value))
    assert.deepEqual(stored.sort(), committed.sort())
  }
}

test('three servers of two cores lose nothing in an upgrade, a kill, restarts, a change of cores and a replacement', async (t) => {
  const previous = join(buildCommit(PREVIOUS_RELEASE.commit), 'build/bin/eastguard.js')
  const load = new Load()
  const writers = [new ExactlyOnceWriter('idempotent'), new ExactlyOnceWriter('transactional')]
  const { servers, client, service, addService, admin, kafka, start, end, settle, idOf } =
    await threeServers(t, () =>
      Promise.allSettled([load.close(), ...writers.map((each) => each.stop())]),
    )
  const [a, b, c] = servers as [Server, Server, Server]
  /** Holds until the step is done. kafkajs does not retry the end of a transaction. */
  const expectFault = (fault: keyof typeof END_ERRORS): void => {
    for (const writer of writers) {
      writer.mayFailToEnd = END_ERRORS[fault]
      writer.mayFailEarly = fault === 'kill'
      writer.mayInterruptLogin = fault === 'kill'
    }
  }
  const done = async (what: string, alive: number): Promise<void> => {
    await settle(alive)
    await load.progress(STEP_RECORDS)
    for (const { failure } of writers) if (failure !== undefined) throw failure
    expectFault('none')
    t.diagnostic(`${what}; ${load.written.length} records`)
  }
  const restart = async (server: Server, cores: number, alive: number): Promise<void> => {
    expectFault('stop')
    await end(server, 'SIGTERM')
    await start(server, cores)
    await done(`${server.name} has restarted with cores: ${cores}`, alive)
  }

  await Promise.all(servers.map((server) => start(server, 1, previous)))
  await settle(3)
  await addService()
  const shape = { partitions: 4, replicationFactor: 3, segmentBytes: 256 * 1024 }
  await admin.createTopic(LIMITED, { policy: { ...shape, retentionBytes: LIMIT_BYTES } })
  await admin.createTopic(COMPACTED, {
    policy: { ...shape, cleanupPolicy: 'compact', segmentMs: 2000, minCleanableRatio: 0.05 },
  })
  await load.joinKafka(kafka)
  expectFault('none')
  for (const writer of writers) await writer.start(kafka, client)
  load.joinNative(service)
  load.produce('sdk', service)
  const verifyTransfers = transact(service)
  await done(`${PREVIOUS_RELEASE.version} runs`, 3)

  // A core that was added before the finalization can be rolled back with its server.
  await restart(a, 2, 4)
  expectFault('stop')
  await end(a, 'SIGTERM')
  await start(a, 2, previous)
  await done('a is rolled back', 4)
  for (const [i, server] of servers.entries()) await restart(server, 2, 4 + i)
  await admin.finalizeUpgrade()

  expectFault('kill')
  await end(b, 'SIGKILL')
  await load.progress(STEP_RECORDS)
  await start(b, 2)
  await done('b was killed', 6)
  expectFault('kill')
  process.kill(furtherCores(c.process?.child.pid)[0] as number, 'SIGKILL')
  assert.equal(await c.process?.exited, 1)
  await load.progress(STEP_RECORDS)
  await start(c, 2)
  await done("c's second core was killed", 6)
  for (const server of servers) await restart(server, 2, 6)

  const before = await valuesOf(client, 'transactional')
  assert.ok(before.length > 100)
  assert.equal((await admin.backup()).isConsistent, true)

  await restart(a, 3, 7)
  const third = await idOf('a/3')
  await admin.setBrokerRole(third, 'draining')
  await done('a/3 is drained', 7)
  expectFault('stop')
  await admin.setBrokerRole(third, 'removed')
  await within(SETTLE_MS, 'a/3 stops', () =>
    a.process?.log().includes('a removed core has stopped'),
  )
  await restart(a, 2, 6)

  const lost = await idOf('b')
  expectFault('kill')
  await end(b, 'SIGKILL')
  rmSync(b.dataDir, { recursive: true, maxRetries: 10 })
  await start(b, 2)
  await admin.setBrokerRole(lost, 'removed')
  await done('b is replaced', 6)

  await admin.verifyBackup()
  await admin.restore({ topic: 'transactional', newName: 'restored' })
  assert.deepEqual((await valuesOf(client, 'restored')).slice(0, before.length), before)
  await load.stopProducing()
  for (const writer of writers) await writer.stop()
  await verifyTransfers()
  await admin.compactTopic(COMPACTED)
  await pause(4000)

  // Any two servers have everything.
  await end(c, 'SIGKILL')
  await load.verify(client)
  for (const writer of writers) await writer.verify(client)

  await start(c, 2)
  await settle(6)
  await load.close()
  await Promise.all(servers.map((server) => end(server, 'SIGTERM')))
})
