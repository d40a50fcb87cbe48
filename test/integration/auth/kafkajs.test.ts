// kafkajs against a real broker that requires TLS and a login.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { EastGuard } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { issue } from '../../support/certificates.ts'
import { PASSWORD, secureConfig } from '../../support/secure-config.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { within } from '../../support/time.ts'

const {
  Kafka,
  Partitioners,
  logLevel,
  AclOperationTypes,
  AclPermissionTypes,
  AclResourceTypes,
  ResourcePatternTypes,
} = kafkajs

test('kafkajs logs in with each mechanism and a certificate, and ACLs apply', async (t) => {
  const dir = tempDir('sasl')
  const { ca, config, client } = await secureConfig(dir)
  const broker = await startBroker({
    kafka: true,
    config: { ...config, kafka_initial_rebalance_delay_ms: 0 },
  })
  const native = new EastGuard({ ...client, seeds: [broker.address] })
  const kafka = (login: Partial<kafkajs.KafkaConfig>): kafkajs.Kafka =>
    new Kafka({
      brokers: broker.kafkaBrokers,
      ssl: { ca: ca.cert },
      logLevel: logLevel.NOTHING,
      connectionTimeout: 30_000,
      ...login,
    })
  const root = kafka({
    sasl: { mechanism: 'scram-sha-256', username: 'admin', password: PASSWORD },
  })
  const admin = root.admin()
  const consumer = root.consumer({ groupId: 'g', maxWaitTimeInMs: 100 })
  t.after(async () => {
    await Promise.all([admin.disconnect(), consumer.disconnect(), native.close()])
    await broker.stop()
  })
  async function send(login: Partial<kafkajs.KafkaConfig>, value: string): Promise<void> {
    const producer = kafka(login).producer({ createPartitioner: Partitioners.DefaultPartitioner })
    try {
      await producer.connect()
      await producer.send({ topic: 't', messages: [{ value }] })
    } finally {
      await producer.disconnect()
    }
  }

  await native.access().createUser('app', PASSWORD)
  const { token } = await native.access().createToken('app')
  const app = { username: 'app', password: PASSWORD }
  const logins = {
    scram: { sasl: { mechanism: 'scram-sha-512', ...app } },
    plain: { sasl: { mechanism: 'plain', ...app } },
    token: {
      sasl: { mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value: token }) },
    },
    certificate: { ssl: { ca: ca.cert, ...(await issue({ name: 'app', issuer: ca })) } },
  } as const
  await admin.connect()
  await admin.createTopics({ topics: [{ topic: 't', numPartitions: 1 }] })
  await assert.rejects(send({ sasl: { ...logins.plain.sasl, password: 'wrong' } }, ''), {
    name: 'KafkaJSSASLAuthenticationError',
  })
  await assert.rejects(send(logins.certificate, ''), /Topic authorization failed/)
  const acl = {
    resourceType: AclResourceTypes.TOPIC,
    resourceName: 't',
    resourcePatternType: ResourcePatternTypes.LITERAL,
    principal: 'User:app',
    host: '*',
    operation: AclOperationTypes.WRITE,
    permissionType: AclPermissionTypes.ALLOW,
  }
  await admin.createAcls({ acl: [acl] })
  assert.equal((await admin.describeAcls(acl)).resources.length, 1)
  for (const [name, login] of Object.entries(logins)) await send(login, name)
  await admin.deleteAcls({ filters: [acl] })
  await assert.rejects(send(logins.plain, ''), /Topic authorization failed/)

  const values: string[] = []
  await consumer.connect()
  await consumer.subscribe({ topic: 't', fromBeginning: true })
  await consumer.run({
    eachMessage: async ({ message }) => void values.push(String(message.value)),
  })
  await within(60_000, 'the records arrive', () => values.length >= 4)
  assert.deepEqual(values, Object.keys(logins))
})
