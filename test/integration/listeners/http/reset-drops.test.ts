// A reset over HTTP names the unfinished records that it passes over.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RetryAfter } from '../../../../src/client/run/retry-after.ts'
import type { ApiReset } from '../../../../src/model/http-api.ts'
import { HOUR_MS, send, startWorker } from '../../workers/support.ts'
import { withHttp } from './client.ts'

test('a reset and its preview name the waiting record that would never run', () =>
  withHttp(async (http, cluster) => {
    await cluster.admin.createTopic('t', { policy: { partitions: 1 } })
    await send(cluster, 5, String)
    const { consumer } = startWorker(cluster, {
      nonBlockingRetries: true,
      eachRecord: ({ offset }) => {
        if (offset === 2) throw new RetryAfter(HOUR_MS)
      },
    })
    await cluster.sleep(8000)
    await consumer.close()
    const dropped = async (to: unknown, dryRun: boolean): Promise<unknown> => {
      const body = { topic: 't', to, dryRun }
      const { partitions } = await http.ok<ApiReset>('POST /v1/groups/g/reset', body)
      const found = partitions[0]?.dropped
      return found && [found.records, found.waitingRecords.map(({ offset }) => offset)]
    }
    assert.equal(await dropped({ offset: 2 }, true), undefined)
    assert.deepEqual(await dropped('latest', true), [1, [2]])
    assert.deepEqual(await dropped('latest', false), [1, [2]])
    assert.equal(await dropped('latest', true), undefined)
  }))
