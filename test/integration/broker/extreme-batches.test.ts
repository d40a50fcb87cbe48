// Batches whose 64-bit fields lie beyond what a JavaScript number holds exactly.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RangeState } from '../../../src/core/producers/range-state.ts'
import { setBatchCrc } from '../../../src/model/batch/header.ts'
import { PRODUCED_OFFSET_MAX } from '../../../src/model/limits.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { readValues } from '../../support/client/read.ts'
import { batchAt, locate, send, withTopic } from '../../support/kafka/partition.ts'
import { KAFKA_CLUSTER } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { OBJECT_STORE } from '../object-storage/support.ts'

const INT64_MAX = 2n ** 63n - 1n
const NANOSECONDS = 1_700_000_000_123_456_789n
const TIMESTAMPS_AT = [27, 35]
const PRODUCER_ID_AT = [43]

function withFields(batch: Uint8Array, positions: readonly number[], value: bigint): Uint8Array {
  for (const at of positions) new DataView(batch.buffer, batch.byteOffset).setBigInt64(at, value)
  setBatchCrc(batch)
  return batch
}

for (const timestamp of [NANOSECONDS, INT64_MAX, -INT64_MAX]) {
  test(`records with the timestamp ${timestamp} are backed up, restored and found`, () =>
    simulate(KAFKA_CLUSTER, { settings: { objectStore: OBJECT_STORE } }, async (cluster) => {
      const { admin } = cluster
      const { leader } = await withTopic(cluster, { retentionMs: -1 })
      for (let i = 0; i < 2; i++) {
        const batch = withFields(batchAt([1]), TIMESTAMPS_AT, timestamp)
        assert.equal((await send(leader, batch)).errorCode, KAFKA_ERROR.NONE)
      }
      await admin.backup()
      await admin.deleteTopic('t')
      await admin.restore({ topics: ['t'] })
      assert.deepEqual(await readValues(cluster.client, 't'), ['value', 'value'])
      const [found] = await admin.listOffsets('t', { timestampMs: 2 ** 50 })
      const expected = timestamp > 0 ? [0, Number.MAX_SAFE_INTEGER] : [2, -1]
      assert.deepEqual([found?.offset, found?.timestamp], expected)
    }))
}

test('a producer id that the range state cannot hold is refused, and the largest other one survives a restart', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withTopic(cluster, { segmentEntries: 1 })
    const from = (id: bigint): Uint8Array => withFields(batchAt([1], 0), PRODUCER_ID_AT, id)
    for (const id of [2n ** 53n, INT64_MAX])
      assert.equal((await send(leader, from(id))).errorCode, KAFKA_ERROR.INVALID_RECORD)
    assert.equal((await send(leader, from(2n ** 53n - 1n))).errorCode, KAFKA_ERROR.NONE)
    await cluster.sleep(1000)
    for (const broker of [0, 1, 2]) cluster.kill(broker)
    await cluster.startAll()
    await cluster.sleep(5000)
    const retry = await send((await locate(cluster)).leader, from(2n ** 53n - 1n))
    assert.deepEqual([retry.errorCode, retry.baseOffset], [KAFKA_ERROR.NONE, 0])
  }))

test('a batch that would end beyond the last offset is refused', (t) =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader } = await withTopic(cluster)
    // Getting there takes two million batches that each claim 2^31 records.
    const { mock } = t.mock.method(
      RangeState.prototype,
      'nextOffset',
      () => PRODUCED_OFFSET_MAX - 1,
    )
    const refused = await send(leader, batchAt([1, 2]))
    mock.restore()
    assert.equal(refused.errorCode, KAFKA_ERROR.INVALID_RECORD)
    assert.match(refused.errorMessage ?? '', /beyond offset/)
    assert.equal((await send(leader, batchAt([1, 2]))).baseOffset, 0)
  }))
