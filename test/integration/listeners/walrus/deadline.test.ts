import assert from 'node:assert/strict'
import { test } from 'node:test'
import { REQUEST_TIMEOUT_MS } from '../../../../src/listeners/walrus/time-limits.ts'
import { secured } from '../../../support/setups.ts'
import { simulate, timed } from '../../../support/simulate.ts'
import { pipeline } from '../../../support/walrus.ts'
import { connectAs } from '../../auth/walrus-support.ts'

test('slow but successful GETs do not time out the rest of their pipeline', () =>
  simulate(secured(1), async (cluster) => {
    const client = await connectAs(cluster, 'admin')
    const values = ['a', 'b', 'c', 'd', 'e']
    await pipeline(client, [
      'REGISTER t',
      ...values.map((value) => `PUT t ${value.repeat(30_000)}`),
    ])
    // Each entry takes three seconds, which is more than half of the timeout.
    await cluster.access.setQuota('admin', { consumeBytesPerSecond: 10_000 })
    const ms = await timed(cluster, async () => {
      const responses = await pipeline(client, Array(values.length).fill('GET t'))
      assert.deepEqual(
        responses.map((response) => response.slice(0, 4)),
        values.map((value) => `OK ${value}`),
      )
    })
    assert.ok(ms > 2 * REQUEST_TIMEOUT_MS)
  }))
