// A browser's EventSource follows a topic through restarts of the broker that it is connected to.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing.ts'
import { NEEDS_CHROMIUM, openPage } from './browser.ts'

const FOLLOW = `
  window.values = []
  window.failures = []
  window.source = new EventSource('/v1/topics/t/tail?from=earliest')
  source.onmessage = ({ data }) => values.push(...JSON.parse(data).records.map(({ value }) => value))
  source.addEventListener('failure', ({ data }) => failures.push(JSON.parse(data).error.code))
`

test(
  'an EventSource gets every record once through a stop, a kill and a slow start',
  NEEDS_CHROMIUM,
  async (t) => {
    const page = await openPage(t)
    const until = async (condition: string): Promise<void> => {
      while (!(await page.evaluate(condition))) {
        assert.notEqual(await page.evaluate('source.readyState'), 2, 'the EventSource has given up')
        await page.waitForTimeout(100)
      }
    }
    await using cluster = await startCluster({ config: { http_api: true } })
    await using client = new EastGuard({ seeds: cluster.seeds })
    await client.admin().createTopic('t', { policy: { partitions: 1 } })
    const producer = client.producer()
    const sent: string[] = []
    const send = async (value: string): Promise<void> => {
      await producer.send({ topic: 't', value })
      sent.push(value)
      await until(`values.includes('${value}')`)
    }
    await page.goto(`http://127.0.0.1:${cluster.broker(0).httpPort}/`)
    await page.evaluate(FOLLOW)
    await send('first')
    await Promise.all([cluster.broker(0).restart(), send('during a restart')])
    await cluster.healthy()
    await cluster.broker(1).kill()
    await send('after a kill')
    // Without a quorum, the broker stays in its start-up.
    await Promise.all([0, 2].map((i) => cluster.broker(i).kill()))
    await page.evaluate('failures.length = 0')
    const starting = cluster.broker(0).restart()
    await until(`failures.filter((code) => code === 'NOT_READY').length > 1`)
    await Promise.all([starting, cluster.broker(1).restart(), cluster.broker(2).restart()])
    await send('after a slow start')
    assert.deepEqual(await page.evaluate('values'), sent)
  },
)
