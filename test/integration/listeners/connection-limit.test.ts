import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectKafka, type RawClient } from '../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER, walrusListener } from '../../support/setups.ts'
import { simulate, warningsIn } from '../../support/simulate.ts'

const walrus = walrusListener(0, { host: '', maxSegmentEntries: 1000 })

for (const listener of ['client', 'kafka', 'walrus'] as const) {
  test(`the ${listener} port rejects clients above connections_max and closes the rest at stop`, () =>
    simulate(KAFKA_CLUSTER, { settings: { connectionsMax: 2, walrus } }, async (cluster) => {
      const broker = cluster.broker()
      const port = broker[listener]?.port ?? assert.fail()
      const join = (): Promise<RawClient> =>
        connectKafka(cluster, { host: broker.client.host, port })
      const isClosed = (client: RawClient): Promise<boolean> =>
        Promise.race([client.closed.then(() => true), cluster.sleep(100).then(() => false)])

      const [first, second] = [await join(), await join()]
      assert.deepEqual([await isClosed(first), await isClosed(second)], [false, false])
      assert.deepEqual([await isClosed(await join()), await isClosed(await join())], [true, true])
      assert.equal(
        warningsIn(cluster).filter((text) => text.includes('too many connections')).length,
        1,
      )

      first.socket.end()
      await cluster.sleep(100)
      const third = await join()
      assert.equal(await isClosed(third), false)

      await broker.stop()
      assert.deepEqual([await isClosed(second), await isClosed(third)], [true, true])
    }))
}
