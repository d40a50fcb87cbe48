// Every row of the policy table through the SDK, the CLI, HTTP and Kafka, against one broker.

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { EastGuard } from '../../../src/index.ts'
import { POLICY_ROWS, type PolicyKey } from '../../../src/model/topic/policy.ts'
import { startBroker, type TestBroker } from '../../../src/testing.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { ALTER_CONFIGS } from '../../../src/wire/kafka/messages/alter-configs.ts'
import { CREATE_TOPICS } from '../../../src/wire/kafka/messages/create-topics.ts'
import { DESCRIBE_CONFIGS } from '../../../src/wire/kafka/messages/describe-configs.ts'
import { Rig } from '../../support/cli/rig.ts'
import { first } from '../../support/kafka/partition.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import { allowedValues, refusedValues, type Value } from '../../support/policy-samples.ts'
import { KAFKA_CLUSTER } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { OBJECT_STORE } from '../object-storage/support.ts'

/** A value that a small cluster accepts. It is not the default, unless that is the minimum. */
function sampleOf(row: PolicyKey): Value {
  // A smaller number without a unit is refused as a likely mistake.
  if (row.property === 'deduplicationWindowMs' || row.property === 'retentionMs') return 60_000
  if ('min' in row) return row.type === 'count' ? row.min : row.min + 1
  return allowedValues(row).find((value) => value !== row.default) ?? assert.fail(row.name)
}

/** A value that has the right type, if the row has one, but is not allowed. */
function refusedOf(row: PolicyKey): Value {
  if ('min' in row) return row.max === undefined ? -2 : row.max + 1
  return refusedValues(row).at(-1) ?? assert.fail(row.name)
}

describe('a policy key', () => {
  let broker: TestBroker
  let client: EastGuard
  const rig = new Rig()
  const storeDir = tempDir('store')
  before(async () => {
    broker = await startBroker({
      config: { http_api: true, object_store_url: pathToFileURL(storeDir).href },
    })
    client = new EastGuard({ seeds: [broker.address] })
    rig.connect = () => new EastGuard({ seeds: [broker.address] })
  })
  after(async () => {
    await client.close()
    await broker.stop()
  })

  for (const row of POLICY_ROWS) {
    const { name, property } = row
    const sample = sampleOf(row)
    const refused = refusedOf(row)
    const stored = async (topic: string): Promise<Value | undefined> =>
      (await client.admin().describeTopic(topic)).policy[property]

    it(`${name} is stored or refused through the SDK`, async () => {
      const admin = client.admin()
      const topic = `sdk-${name}`
      await assert.rejects(admin.createTopic(topic, { policy: { [property]: refused } }), {
        code: name === 'replication_factor' ? 'NOT_ENOUGH_BROKERS' : 'INVALID_POLICY',
      })
      await admin.createTopic(topic, { policy: { [property]: sample } })
      assert.equal(await stored(topic), sample)
    })

    it(`${name} ${row.changes === undefined ? 'can' : 'cannot'} be altered`, async () => {
      const admin = client.admin()
      const topic = `alter-${name}`
      if (row.changes === undefined) {
        await admin.createTopic(topic, {
          policy: { rangeMode: property === 'retentionScope' ? 'fixed' : 'auto' },
        })
        await admin.alterTopic(topic, { [property]: sample })
      } else {
        await admin.createTopic(topic, { policy: { [property]: sample } })
        const other = allowedValues(row).find((value) => value !== sample)
        // The partition layout is ignored in a change; other keys are refused.
        await admin.alterTopic(topic, { [property]: other }).catch((error: { code?: string }) => {
          assert.equal(error.code, 'INVALID_POLICY')
        })
      }
      assert.equal(await stored(topic), sample)
    })

    it(`${name} is listed, set, refused and shown by the CLI`, async () => {
      const topic = `cli-${name}`
      const flag = row.option?.split(' ').at(-1)
      const create = (value: Value): ReturnType<Rig['run']> =>
        rig.run(['create-topic', topic, flag ? `${flag}=${value}` : `--config=${name}=${value}`])
      assert.match(
        (await rig.run(['create-topic', '--help'])).out,
        new RegExp(`\\s${flag ?? name}\\b`),
      )
      assert.notEqual((await create(refused)).code, 0)
      assert.equal((await create(sample)).code, 0)
      assert.equal(await stored(topic), sample)
      assert.match((await rig.run(['describe-topic', topic])).out, new RegExp(`\\b${name}\\b`))
      const { out } = await rig.run(['--json', 'describe-topic', topic])
      assert.equal((JSON.parse(out) as { policy: Record<string, Value> }).policy[name], sample)
    })

    it(`${name} is stored or refused through HTTP`, async () => {
      const topic = `http-${name}`
      const create = (value: Value): Promise<Response> =>
        fetch(`http://${broker.host}:${broker.httpPort}/v1/topics`, {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify({ name: topic, policy: { [name]: value } }),
        })
      assert.match(await (await create(refused)).text(), /INVALID_POLICY|NOT_ENOUGH_BROKERS/)
      const { policy } = (await (await create(sample)).json()) as { policy: Record<string, string> }
      assert.equal(policy[name], String(sample))
      assert.equal(await stored(topic), sample)
    })
  }
})

it('every Kafka topic config is set, described, refused and reset [long]', () =>
  simulate(KAFKA_CLUSTER, { settings: { objectStore: OBJECT_STORE } }, async (cluster) => {
    const client = await connectKafka(cluster)
    for (const row of POLICY_ROWS) {
      const { kafka: name, property } = row
      if (name === undefined) continue
      const sample = sampleOf(row)
      const word = 'choices' in row && row.kafkaChoices?.[row.choices.indexOf(String(sample))]
      const value = word || (row.type === 'ratio' ? Number(sample).toFixed(1) : String(sample))
      const resource = { resourceType: 2, resourceName: name }
      const described = async (): Promise<{ value: string | null; configSource: number }> => {
        const resources = [{ ...resource, configurationKeys: [name] }]
        return first(first((await client.call(DESCRIBE_CONFIGS, { resources })).results).configs)
      }
      const alter = async (
        configs: { name: string; value: string }[],
      ): Promise<{ errorCode: number; errorMessage: string | null }> =>
        first(
          (await client.call(ALTER_CONFIGS, { resources: [{ ...resource, configs }] })).responses,
        )

      await client.call(CREATE_TOPICS, {
        topics: [{ name, numPartitions: 1, replicationFactor: 3, configs: [{ name, value }] }],
      })
      assert.equal((await cluster.admin.describeTopic(name)).policy[property], sample, name)
      assert.equal((await described()).value, value, name)

      const refusal = await alter([{ name, value: 'other' }])
      assert.equal(refusal.errorCode, KAFKA_ERROR.INVALID_CONFIG, name)
      assert.ok(refusal.errorMessage?.startsWith(`${name} `), name)

      assert.equal((await alter([])).errorCode, KAFKA_ERROR.NONE, name)
      assert.equal((await described()).configSource, 5, `${name} has its default again`)
    }
  }))
