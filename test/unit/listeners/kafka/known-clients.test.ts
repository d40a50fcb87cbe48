import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  traitsByFetch,
  traitsBySoftware,
  UNKNOWN_CLIENT,
} from '../../../../src/listeners/kafka/known-clients.ts'

function traitsOf(name: string, version: string): string[] | undefined {
  const traits = traitsBySoftware(name, version)
  return traits && Object.entries(traits).flatMap(([trait, isSet]) => (isSet ? trait : []))
}

test('the bindings of librdkafka are recognised by their name or their version', () => {
  for (const [name, version] of [
    ['confluent-kafka-python', '2.12.0-rdkafka-2.12.0'],
    ['confluent-kafka-go', 'v2.12.0'],
    ['rust-rdkafka', '0.38.0'],
    ['karafka', '2.5.0-rdkafka-ruby-0.22'],
  ] as const)
    assert.deepEqual(traitsOf(name, version), ['handlesLeaderChanges', 'resendsInOrder'], name)
})

test('a name that only begins like a known one is unknown', () => {
  for (const name of ['', 'kgo-fork', 'apache-kafka-javascript'])
    assert.equal(traitsOf(name, '1.0'), undefined, name)
})

test('only a client without a name or leader epochs is recognised by its Fetch version', () => {
  const java = traitsBySoftware('apache-kafka-java', '2.3.0') ?? assert.fail()
  assert.equal(traitsByFetch(UNKNOWN_CLIENT, 11, -1).reservesListedPartitions, true)
  assert.equal(traitsByFetch(UNKNOWN_CLIENT, 11, 3), UNKNOWN_CLIENT)
  assert.equal(traitsByFetch(UNKNOWN_CLIENT, 12, -1), UNKNOWN_CLIENT)
  assert.equal(traitsByFetch(java, 11, -1), java)
})
