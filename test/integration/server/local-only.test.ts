// Until `auth` is set, a broker serves only its own machine, and tells others why.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { settingsOf } from '../../../src/app/broker/start.ts'
import { checkExposure } from '../../../src/app/config/exposure.ts'
import { configOf } from '../../../src/app/config/load.ts'
import { fromUtf8 } from '../../../src/base/bytes.ts'
import { walrusConfig } from '../../../src/cli/server/walrus-flags.ts'
import type { Address } from '../../../src/ports/streams.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { brokerHost } from '../../../src/sim/settings.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { API_VERSIONS } from '../../../src/wire/kafka/messages/api-versions.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import { kafkaListener, unsecured, WITH_HTTP, walrusListener } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { HttpClient } from '../listeners/http/client.ts'
import { sendTo } from '../listeners/walrus/support.ts'

const REASON = /serves only its own machine, because auth is not set/
const LOCAL_ONLY = unsecured(1, {
  ...WITH_HTTP,
  defaultReplicationFactor: 1,
  isLocalOnly: true,
  kafka: kafkaListener(0),
  walrus: walrusListener(0),
})
const SAMPLE = { host: '0.0.0.0', advertise_host: '127.0.0.1', join_seed_nodes: ['127.0.0.1:2922'] }

async function textFrom(cluster: Cluster, address: Address): Promise<string> {
  const socket = await cluster.ports.streams.connect(address, { timeoutMs: 1000 })
  let text = ''
  socket.write([new Uint8Array(16)])
  await new Promise((onClose) =>
    socket.handle({ onData: (chunk) => void (text += fromUtf8(chunk)), onClose }),
  )
  return text
}

test('every port tells another machine why it is not served', () =>
  simulate(LOCAL_ONLY, async (cluster) => {
    await assert.rejects(cluster.admin.createTopic('t'), {
      code: 'NOT_AUTHORIZED',
      message: REASON,
    })
    for (const version of [0, 3]) {
      const kafka = await connectKafka(cluster)
      const names = { clientSoftwareName: 'test', clientSoftwareVersion: '1' }
      const { errorCode } = await kafka.call(API_VERSIONS, names, version)
      assert.equal(errorCode, KAFKA_ERROR.CLUSTER_AUTHORIZATION_FAILED)
      await kafka.closed
    }
    for (const path of ['/v1/topics', '/metrics']) {
      const { status, body } = await new HttpClient(cluster).send(`GET ${path}`)
      assert.equal(status, 403)
      assert.match(body.error?.message ?? '', REASON)
    }
    assert.match(await sendTo(cluster, 0, 'REGISTER t'), REASON)
    const { cluster: peers, data } = cluster.broker()
    for (const { port } of [peers, data].map((each) => each ?? assert.fail()))
      assert.match(await textFrom(cluster, { host: brokerHost(0), port }), REASON)
    assert.equal(cluster.logs.filter(({ message }) => REASON.test(message)).length, 1)
  }))

test('a client on loopback is served, and a broker on another machine cannot join', () =>
  simulate(LOCAL_ONLY, async (cluster) => {
    const local = cluster.connect({}, cluster.clientPorts('127.0.0.1')).admin()
    await local.createTopic('t')
    for (const host of ['::1', '::ffff:127.0.0.1'])
      await new HttpClient(cluster, { remote: { host, port: 1 } }).ok('GET /v1/topics/t')
    cluster.start(1, { settings: { isLocalOnly: false } }).catch(() => {})
    await cluster.sleep(20_000)
    assert.equal((await local.describeCluster()).brokers.length, 1)
  }))

test('only an explicit auth opens a port beyond loopback', () => {
  const isLocalOnly = (given: Record<string, unknown>) => settingsOf(configOf(given)).isLocalOnly
  const listeners = [{ name: 'out', protocol: 'kafka', port: 9093, host: '::' }]
  for (const given of [
    SAMPLE,
    { ...SAMPLE, admin_password_file: '/etc/password' },
    { walrus_port: 9091, walrus_host: '0.0.0.0' },
    { listeners },
  ]) {
    checkExposure(configOf(given))
    assert.equal(isLocalOnly(given), true)
    assert.equal(isLocalOnly({ ...given, auth: 'off' }), false)
  }
  const flags = { nodeId: 1, dataDir: 'data', raftPort: 6000, clientPort: 8080 }
  const { config } = walrusConfig({ ...flags, raftHost: '0.0.0.0', clientHost: '0.0.0.0' }, {})
  assert.equal(settingsOf(config).isLocalOnly, false)
})

test('a broker that is meant for other machines does not start until auth is set', () => {
  for (const given of [
    { host: '0.0.0.0', advertise_host: 'b1' },
    { host: '10.0.0.1' },
    { ...SAMPLE, kafka_port: 9092, advertise_kafka_host: 'b1' },
    { ...SAMPLE, join_seed_nodes: ['b2'] },
    { listeners: [{ name: 'out', protocol: 'kafka', port: 9093, host: '10.0.0.1' }] },
  ]) {
    assert.throws(() => checkExposure(configOf(given)), /auth is not set.*set auth to required/)
    checkExposure(configOf({ ...given, auth: 'off' }))
  }
})
