import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ApiProduced } from '../../../../src/model/http-api.ts'
import { brokerHost } from '../../../../src/sim/settings.ts'
import { simulate } from '../../../support/simulate.ts'
import { cutOff } from '../../links.ts'
import { HTTP_CLUSTER, HttpClient } from './client.ts'

test('a write that stores some records is an error, and retriable only if all have ids', () =>
  simulate(HTTP_CLUSTER, async (cluster) => {
    const http = new HttpClient(cluster)
    const ranges = { partitions: 3, range_mode: 'fixed', ranges: 3, replication_factor: 1 }
    await http.createTopic('t', { ...ranges, deduplication_window_ms: '1h' })
    await cluster.sleep(500)
    cutOff(cluster, brokerHost(2))
    const post = async (withIds: number): Promise<unknown[]> => {
      const records = [0, 1, 2].map((partition) => ({
        partition,
        value: 'v',
        deduplicationId: partition < withIds ? `id-${withIds}-${partition}` : undefined,
      }))
      const { status, body } = await http.send<ApiProduced>('POST /v1/topics/t/records', {
        records,
      })
      const stored = body.results.filter(({ error }) => error === null)
      return [status, body.error?.retriable, stored.length]
    }
    assert.deepEqual(await post(0), [424, false, 2])
    assert.deepEqual(await post(2), [424, false, 2])
    assert.deepEqual(await post(3), [503, true, 2])
  }))
