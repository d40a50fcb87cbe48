// Follows "Move a running cluster to TLS and logins" of docs/operate/security.md under load.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { unsettled } from '../../../../src/cli/commands/settled.ts'
import { EastGuard } from '../../../../src/index.ts'
import { nodeStreams } from '../../../../src/io/tcp/node-streams.ts'
import { freePort } from '../../../support/broker-process.ts'
import { issue, writeCertificate } from '../../../support/certificates.ts'
import { LocalCluster, SMALL_WAL } from '../../../support/local-cluster.ts'
import { runBin } from '../../../support/programs.ts'
import { PASSWORD } from '../../../support/secure-config.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { within } from '../../../support/time.ts'
import { assertShown } from '../../docs/shown-output.ts'
import { PARTITIONS, Service } from './service.ts'

const HOSTS = ['127.0.0.1', '127.0.0.2', '127.0.0.3']
const SETTLE_MS = 120_000

test('a cluster moves to TLS and logins one service at a time, and loses no record', async (t) => {
  const dir = tempDir('move')
  const issuer = await issue({ name: 'CA' })
  const files = writeCertificate(dir, await issue({ name: 'broker', issuer, hosts: HOSTS }))
  const passwordFile = join(dir, 'admin.password')
  writeFileSync(passwordFile, PASSWORD)
  const ports = { native: await freePort(), kafka: await freePort() }
  const flags = [SMALL_WAL, '--metadata-shards=4', '--kafka-initial-rebalance-delay-ms=0']
  const places = HOSTS.map((host) => ({ host, enter: [] }))
  const cluster = await LocalCluster.form({ brokers: 3, flags, places, kafka: true })
  const { brokers } = cluster
  const plaintext = {
    native: brokers.map(({ place, port }) => ({ host: place.host, port })),
    kafka: brokers.map(({ place, kafkaPort }) => ({ host: place.host, port: kafkaPort })),
  }
  const secureAddresses = (port: number): string[] => HOSTS.map((host) => `${host}:${port}`)
  const services = (['native', 'kafka', 'native'] as const).map((protocol, index) => ({
    protocol,
    service: new Service(protocol, `service-${index}`),
  }))
  let operator = new EastGuard({ seeds: cluster.seeds })
  t.after(async () => {
    await Promise.allSettled([operator.close(), ...services.map(({ service }) => service.close())])
    await cluster.close()
  })
  const progress = async (step: string): Promise<void> => {
    const counts = await Promise.all(services.map(({ service }) => service.progress()))
    t.diagnostic(`${step}: ${counts.join(', ')} records`)
  }
  /** `ready` asks /readyz over plain HTTP, as a probe does. */
  const restartAll = async (...added: string[]): Promise<void> => {
    flags.push(...added)
    for (const broker of brokers) {
      assert.equal(await broker.end('SIGTERM'), 0)
      await cluster.start(broker)
      await broker.ready()
      await within(SETTLE_MS, 'the cluster settles', async () => {
        return unsettled(await operator.admin().describeCluster()).length === 0
      })
      await progress(`${broker.name} has restarted`)
    }
  }
  const metrics = async (): Promise<string> => {
    const pages = brokers.map(async ({ place, httpPort }) =>
      (await fetch(`http://${place.host}:${httpPort}/metrics`)).text(),
    )
    return (await Promise.all(pages)).join('')
  }
  const plaintextClients = async (): Promise<number[]> => {
    const series = /^eastguard_listener_connections\{listener="default".* (\d+)$/gm
    return Array.from((await metrics()).matchAll(series), ([, n]) => Number(n))
  }

  for (const { protocol, service } of services) {
    const policy = { partitions: PARTITIONS, ranges: 3 }
    await operator.admin().createTopic(service.topic, { policy })
    await service.start({
      addresses: plaintext[protocol].map(({ host, port }) => `${host}:${port}`),
    })
  }
  await progress('plaintext')

  const listeners = Object.entries(ports).map(([protocol, port]) => ({
    name: 'secure',
    protocol,
    port,
    ...files,
    login: ['SCRAM-SHA-256', 'SCRAM-SHA-512'],
  }))
  await restartAll(
    '--auth=optional',
    `--admin-password-file=${passwordFile}`,
    `--listeners=${JSON.stringify(listeners)}`,
  )

  await operator.close()
  operator = new EastGuard({
    seeds: secureAddresses(ports.native),
    tls: { ca: issuer.cert },
    credentials: { user: 'admin', password: PASSWORD },
  })
  for (const { protocol, service } of services) {
    assert.ok((await plaintextClients()).some((count) => count > 0))
    const name = service.topic
    await operator.access().createUser(name, PASSWORD)
    await operator.access().grant(name, [
      { operation: 'produce', resource: 'topic', name },
      { operation: 'consume', resource: 'topic', name },
      { operation: 'consume', resource: 'group', name },
    ])
    const secure = { ca: issuer.cert, user: name, password: PASSWORD }
    await service.start({ addresses: secureAddresses(ports[protocol]), secure })
    await progress(`${name} has moved`)
  }
  await within(SETTLE_MS, 'no client uses a default listener', async () => {
    return (await plaintextClients()).join('') === '000000'
  })
  const connections = (await metrics()).match(/^eastguard_listener_connections\{.*\n/gm) ?? []

  await restartAll('--auth=required', '--client-port=off', '--kafka-port=off')
  for (const address of [...plaintext.native, ...plaintext.kafka])
    await assert.rejects(nodeStreams.connect(address, { timeoutMs: 10_000 }), /refused/i)

  const caFile = join(dir, 'ca.crt')
  writeFileSync(caFile, issuer.cert)
  const login = [`--tls-ca-file=${caFile}`, '--user=admin', `--password-file=${passwordFile}`]
  const seeds = `--seeds=${secureAddresses(ports.native).join()}`
  const { out, err } = await runBin('eg-cli', [seeds, ...login, 'describe-cluster', '--wait=120'])
  const heading = 'Move a running cluster to TLS and logins'
  assertShown('docs/operate/security.md', heading, connections.join('') + err + out)
})
