import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, fromHex, toHex, utf8 } from '../../../../src/base/bytes.ts'
import { prng } from '../../../../src/base/prng.ts'
import { HANDLERS } from '../../../../src/listeners/kafka/requests.ts'
import { requestFrame } from '../../../../src/sim/workloads/kafka-client.ts'
import { API_VERSIONS } from '../../../../src/wire/kafka/messages/api-versions.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import { withTopic } from '../../../support/kafka/partition.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { randomMessage, versionsOf } from '../../../support/wire/kafka-message.ts'

test('a bad Kafka request closes only its own connection', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const bystander = await connectKafka(cluster)
    for (const [what, frame] of Object.entries({
      'a negative size': fromHex('ffffffff'),
      'an HTTP request': utf8('GET / HTTP/1.1\r\n\r\n'),
      'an unknown API': requestFrame({ ...METADATA, key: 999 }, 0, {}),
      'an unknown version': requestFrame(METADATA, 99, {}),
      'a missing body': requestFrame({ ...METADATA, request: {} }, 1, {}),
      'an unfinished frame': requestFrame(METADATA, 1, {}).subarray(0, 9),
    }))
      assert.equal(await (await connectKafka(cluster)).exchange(frame), undefined, what)
    const fallback = await bystander.exchange(requestFrame(API_VERSIONS, 5, {}, 1))
    assert.equal(toHex(fallback ?? EMPTY), '00000001002300000001001200000004')
    const backlog = await Promise.all(
      Array.from({ length: 20 }, () =>
        bystander.call(API_VERSIONS, { clientSoftwareName: 'x'.repeat(30_000) }),
      ),
    )
    assert.equal(backlog.at(-1)?.apiKeys.length, HANDLERS.size)
  }))

test('random well-formed requests cause no internal error [long]', async () => {
  for (let seed = 1; seed <= seedCount(40, 2); seed++) {
    await simulate(KAFKA_CLUSTER, { seed }, async (cluster) => {
      const random = prng(seed)
      const { node, leader } = await withTopic(cluster)
      for (const { api } of HANDLERS.values()) {
        await leader.call(METADATA, { topics: [{ name: 't' }] })
        for (const version of versionsOf(api)) {
          const client = await connectKafka(cluster, node)
          await Promise.race([
            client.exchange(requestFrame(api, version, randomMessage(api.request, random))),
            cluster.sleep(200),
          ])
          client.socket.destroy()
        }
      }
      assert.equal((await leader.call(METADATA, {})).brokers.length, 3)
    })
  }
})
