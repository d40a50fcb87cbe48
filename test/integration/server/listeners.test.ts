// Named listeners on three brokers in virtual time: every address is that of the client's listener.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FORCE_END_DRY_RUN } from '../../../src/model/cluster/admin.ts'
import { redirectIn } from '../../../src/model/topic/redirect.ts'
import type { Address } from '../../../src/ports/streams.ts'
import { brokerHost, brokerSettings, SIZES } from '../../../src/sim/settings.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { DESCRIBE_CLUSTER } from '../../../src/wire/kafka/messages/describe-cluster.ts'
import { DESCRIBE_CONFIGS } from '../../../src/wire/kafka/messages/describe-configs.ts'
import { FETCH } from '../../../src/wire/kafka/messages/fetch.ts'
import { FIND_COORDINATOR } from '../../../src/wire/kafka/messages/find-coordinator.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import { forceEnd } from '../../../src/wire/native/cluster.ts'
import { consume } from '../../../src/wire/native/consume.ts'
import { readConsumeData } from '../../../src/wire/native/consume-data.ts'
import { fetchOffsets } from '../../../src/wire/native/groups.ts'
import { readError, requestFrame, statusOf } from '../../../src/wire/native/header.ts'
import { ACKS_ALL, produceFrame, readProduced } from '../../../src/wire/native/produce.ts'
import { AT_LATEST, listOffsets } from '../../../src/wire/native/records.ts'
import { batchOf, slotOf } from '../../support/broker/raw-client.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import { simulate, warningsIn } from '../../support/simulate.ts'
import { cutOff } from '../links.ts'
import {
  ALL,
  askNative,
  at,
  NAMED_KAFKA_PORT,
  NATIVE_PORT,
  named,
  nativeAddresses,
  outside,
  outsideClient,
  sendNative,
  shown,
  slowRecovery,
  spreadTopic,
  withNamed,
} from './named-listeners.ts'

test('native descriptions and redirects have the addresses of the listener that was asked', () =>
  simulate(withNamed(named), async (cluster) => {
    const strays: string[] = []
    const client = outsideClient(cluster, strays)
    const { topicId, partitionOn } = await spreadTopic(cluster, client)
    const partition = partitionOn[1]
    await client.producer().send({ topic: 't', partition, value: 'x' })
    const defaultPort = cluster.brokers[0]?.client.port ?? 0
    for (const [port, hostOf] of [
      [NATIVE_PORT, outside],
      [defaultPort, brokerHost],
    ] as const) {
      const asked = at(0, port)
      const all = shown(ALL.map((broker) => ({ host: hostOf(broker), port })))
      assert.deepEqual(await nativeAddresses(cluster, asked), all)
      const slot = slotOf(topicId, partition, batchOf(['x']))
      const produce = Buffer.concat(produceFrame(1, 2, ACKS_ALL, 5000, [slot]))
      const partitions = [{ topicId, partition, at: AT_LATEST, offset: 0 }]
      const stream = { creditBytes: 1000, keySpan: undefined, partitions }
      for (const [item] of [
        readProduced(await sendNative(cluster, asked, produce)),
        (await askNative(cluster, asked, listOffsets, { partitions })).partitions,
        [
          readConsumeData(
            await sendNative(cluster, asked, requestFrame(consume, 1, 2, stream), true),
          ),
        ],
      ])
        assert.deepEqual(
          item?.redirect?.brokers[0]?.address,
          { host: hostOf(1), port },
          JSON.stringify(item),
        )
    }

    // Only a topic's coordinator serves this.
    const request = requestFrame(forceEnd, 1, 2, {
      topic: 't',
      range: 0,
      segment: 0,
      end: FORCE_END_DRY_RUN,
    })
    const redirected: Address[] = []
    for (const broker of ALL) {
      const response = await sendNative(cluster, at(broker, NATIVE_PORT), request)
      if (statusOf(response) !== 0)
        redirected.push(...redirectIn(readError(response)).brokers.map(({ address }) => address))
    }
    assert.match(shown(redirected).join(), /^(outside-\d:3921,?){2}$/)
    assert.deepEqual(strays, [])
  }))

test('Kafka responses have the addresses of the listener that was asked', () =>
  simulate(withNamed(named), async (cluster) => {
    const { topicId, partitionOn } = await spreadTopic(cluster, outsideClient(cluster, []))
    for (const [port, addressOf, config] of [
      [NAMED_KAFKA_PORT, (i: number) => ({ host: outside(i), port: 443 }), 'OUT://outside-0:443'],
      [9092, (i: number) => at(i, 9092), `PLAINTEXT://${brokerHost(0)}:9092`],
    ] as const) {
      const kafka = await (await connectKafka(cluster, at(0, port))).identifyAs('apache-kafka-java')
      const all = shown(ALL.map(addressOf))
      const { brokers, controllerId } = await kafka.call(METADATA, { topics: [] })
      assert.deepEqual(shown(brokers), all)
      assert.deepEqual(shown((await kafka.call(DESCRIBE_CLUSTER, {})).brokers), all)
      const { coordinators } = await kafka.call(FIND_COORDINATOR, { coordinatorKeys: ['g'] })
      assert.ok(all.includes(shown(coordinators).join()), shown(coordinators).join())
      const partitions = [{ partition: partitionOn[1], partitionMaxBytes: 1000 }]
      const { nodeEndpoints } = await kafka.call(FETCH, { topics: [{ topicId, partitions }] })
      assert.deepEqual(shown(nodeEndpoints), all)
      const resource = { resourceType: 4, resourceName: String(controllerId) }
      const { results } = await kafka.call(DESCRIBE_CONFIGS, {
        resources: [{ ...resource, configurationKeys: ['advertised.listeners'] }],
      })
      assert.equal(results[0]?.configs[0]?.value, config)
    }
  }))

const NONE_ON_LAST = withNamed((broker) => (broker === 2 ? {} : named(broker)))

test('a broker without the listener is left out until it has it, and again after a rollback', () =>
  simulate(NONE_ON_LAST, async (cluster) => {
    const strays: string[] = []
    const client = outsideClient(cluster, strays)
    const { partitionOn } = await spreadTopic(cluster, client)
    const kafka = await connectKafka(cluster, at(0, NAMED_KAFKA_PORT))
    const errorsAt = async (version: number): Promise<unknown> => {
      const { topics } = await kafka.call(METADATA, { topics: [{ name: 't' }] }, version)
      const partitions = partitionOn.map((index) => topics[0]?.partitions[index])
      return partitions.map((each) => [each?.errorCode, each?.offlineReplicas.length])
    }
    const served = [KAFKA_ERROR.NONE, 0]
    assert.deepEqual(await errorsAt(6), [served, served, [KAFKA_ERROR.LISTENER_NOT_FOUND, 1]])
    assert.deepEqual(await errorsAt(5), [served, served, [KAFKA_ERROR.LEADER_NOT_AVAILABLE, 1]])
    assert.ok(warningsIn(cluster).includes("another broker lacks some of this broker's listeners"))
    await client.producer().send({ topic: 't', partition: partitionOn[1], value: 'served' })
    const record = { topic: 't', partition: partitionOn[2], value: 'waits' }
    await assert.rejects(
      client.producer({ deliveryTimeoutMs: 3000 }).send(record),
      /has no native listener named 'out'/,
    )

    const sent = client.producer().send(record)
    await cluster.stop(2)
    await cluster.start(2, { settings: named(2) })
    assert.equal((await sent).offset, 0)
    await cluster.sleep(3000)
    assert.deepEqual(await errorsAt(6), [served, served, served])
    assert.deepEqual(strays, [])

    await cluster.stop(2)
    await cluster.start(2, { settings: { listeners: [] } })
    await cluster.sleep(5000)
    const left = [':0', 'outside-0:3921', 'outside-1:3921']
    assert.deepEqual(await nativeAddresses(cluster, at(0, NATIVE_PORT)), left)
  }))

test('a stopped broker keeps its address, and a changed one is known once it has started', () =>
  simulate(withNamed(named), async (cluster) => {
    const others = ['outside-0:3921', 'outside-1:3921']
    await cluster.stop(2)
    await cluster.sleep(5000)
    assert.deepEqual(await nativeAddresses(cluster, at(0, NATIVE_PORT)), [
      ...others,
      'outside-2:3921',
    ])
    await cluster.start(2, { settings: named(2, 'renamed') })
    for (const broker of [2, 0, 1])
      assert.deepEqual(await nativeAddresses(cluster, at(broker, NATIVE_PORT)), [
        ...others,
        'renamed:3921',
      ])

    // Broker 0 learns the next address through broker 1.
    await cluster.stop(2)
    cutOff(cluster, brokerHost(0), [brokerHost(2)])
    void cluster.start(2, { settings: named(2, 'second') })
    await cluster.sleep(30_000)
    assert.deepEqual(await nativeAddresses(cluster, at(0, NATIVE_PORT)), [...others, 'second:3921'])
  }))

const ONLY_NAMED = withNamed((broker) => {
  const outer = named(broker).listeners ?? []
  const inner = outer.map((one) => ({ ...one, name: 'in', port: one.port + 1 }))
  return { listeners: [...outer, ...inner], clientPort: -1, connectionsMax: 8 }
})

test('without default listeners, brokers still forward, and listeners share connections_max', () =>
  simulate(ONLY_NAMED, async (cluster) => {
    const strays: string[] = []
    const client = outsideClient(cluster, strays)
    const { partitionOn } = await spreadTopic(cluster, client)
    for (const partition of partitionOn)
      await client.producer().send({ topic: 't', partition, value: 'x' })
    for (const broker of ALL) {
      const asked = askNative(cluster, at(broker, NATIVE_PORT), fetchOffsets, {
        group: 'g',
        liveMembers: false,
      })
      await assert.rejects(asked, { code: 'UNKNOWN_GROUP' })
    }
    assert.deepEqual(strays, [])
    await assert.rejects(connectKafka(cluster, at(0, brokerSettings('', SIZES).clientPort)))

    for (let i = 0; i < 8; i++)
      await (await connectKafka(cluster, at(0, NAMED_KAFKA_PORT))).identifyAs('x')
    await assert.rejects(
      (await connectKafka(cluster, at(0, NAMED_KAFKA_PORT + 1))).identifyAs('x'),
      /closed/,
    )
  }))

test('a broker that is still recovering after a full restart is not said to lack the listener', () =>
  simulate(withNamed(named), async (cluster) => {
    const { partitionOn } = await spreadTopic(cluster, outsideClient(cluster, []))
    await Promise.all(ALL.map((broker) => cluster.stop(broker)))
    const recovered = cluster.start(2, { settings: named(2), ports: slowRecovery(30_000) })
    await Promise.all([0, 1].map((broker) => cluster.start(broker, { settings: named(broker) })))
    const kafka = await connectKafka(cluster, at(0, NAMED_KAFKA_PORT))
    const errorCode = async () => {
      const { topics } = await kafka.call(METADATA, { topics: [{ name: 't' }] })
      return topics[0]?.partitions[partitionOn[2]]?.errorCode
    }
    await cluster.sleep(3000)
    assert.equal(await errorCode(), KAFKA_ERROR.LEADER_NOT_AVAILABLE)
    await recovered
    await cluster.sleep(3000)
    assert.equal(await errorCode(), KAFKA_ERROR.NONE)
  }))

test('a recovering broker refuses Kafka connections instead of resetting them', () =>
  simulate(withNamed(named), async (cluster) => {
    await cluster.stop(2)
    const recovered = cluster.start(2, { settings: named(2), ports: slowRecovery(30_000) })
    await cluster.sleep(10_000)
    await assert.rejects(connectKafka(cluster, at(2, NAMED_KAFKA_PORT)), /ECONNREFUSED/)
    await recovered
    const kafka = await connectKafka(cluster, at(2, NAMED_KAFKA_PORT))
    assert.notDeepEqual((await kafka.call(METADATA, { topics: [] })).brokers, [])
  }))
