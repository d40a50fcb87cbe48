import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TopicRuntimes } from '../../../../src/broker/range/topic-runtimes.ts'
import { valuesOf, withOutsider } from '../forwarding/support.ts'

test('a broker without a replica creates a runtime only on the first request for the topic', (t) => {
  const { mock } = t.mock.method(TopicRuntimes.prototype, 'add')
  const runtimes = (): number =>
    mock.calls.filter((call) => call.arguments[0].topic.name === 't').length
  return withOutsider({ replicationFactor: 1 }, async ({ outsider, write, read }) => {
    assert.equal(runtimes(), 1)
    await write(outsider, [7])
    assert.deepEqual(valuesOf(await read(outsider, 0)), [7])
    assert.equal(runtimes(), 2)
  })
})
