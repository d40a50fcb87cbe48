import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { ACKS_ALL, append, requestContext } from '../../../../src/broker/api.ts'
import { redirectIn } from '../../../../src/model/topic/redirect.ts'
import { batchOf, withOutsider } from '../forwarding/support.ts'

test("a batch that waits during a split is stored or redirected to the child's leader", () =>
  withOutsider({ partitions: 2 }, async ({ client, leader, topicId, sleep }) => {
    const writing = Array.from({ length: 200 }, async (_, n) => {
      await sleep(n)
      const partition = n % 2
      const [result] = await append(leader.api.records, requestContext(), {
        acks: ACKS_ALL,
        timeoutMs: 20_000,
        batches: [{ topicId, partition, batch: batchOf(n) }],
      })
      return { partition, result }
    })
    await sleep(20)
    const children = await client.admin().splitRange('t', 0)
    let waited = 0
    for (const { partition, result } of await Promise.all(writing)) {
      if (!(result instanceof EastGuardError)) continue
      assert.equal(result.code, 'NOT_LEADER')
      assert.equal(
        redirectIn(result).brokers[0]?.nodeId,
        children[partition]?.segments[0]?.replicas[0],
      )
      if (result.message.includes('was split or merged')) waited++
    }
    assert.ok(waited > 0, 'no batch was waiting when the parent closed')
  }))
