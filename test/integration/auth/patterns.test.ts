import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupGrant, login, PASSWORD, topicGrant } from '../../support/access.ts'
import { filledTopic } from '../../support/groups/filled-topic.ts'
import { secured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'

test('a pattern skips the topics that the user may not read with one warning each, until a grant', () =>
  simulate(secured(1), async (c) => {
    for (const topic of ['orders-a', 'orders-b']) await filledTopic(c, topic, 1)
    await c.access.createUser('app', PASSWORD)
    await c.access.grant('app', [
      topicGrant('describe', 'orders-*'),
      topicGrant('consume', 'orders-a'),
      groupGrant('consume', 'g'),
    ])
    const [skipped, read]: [unknown[], string[]] = [[], []]
    const ignore = (): void => {}
    const warn = (_message: string, fields?: Record<string, unknown>) =>
      skipped.push(fields?.['topic'])
    const log = { debug: ignore, info: ignore, warn, error: ignore }
    const client = c.connect({ credentials: login('app'), log })
    const consumer = client.consumer({ group: 'g', pattern: /^orders-/, metadataRefreshMs: 1000 })
    const running = consumer.run({ eachRecord: ({ topic }) => void read.push(topic) })
    await c.until(() => read.length === 1)
    await filledTopic(c, 'orders-c', 1)
    await c.sleep(5000)
    assert.deepEqual([read, skipped], [['orders-a'], ['orders-b', 'orders-c']])
    await c.access.grant('app', [topicGrant('consume', 'orders-b')])
    await c.until(() => read.length === 2)
    await consumer.close()
    await running
    assert.deepEqual(read, ['orders-a', 'orders-b'])
  }))
