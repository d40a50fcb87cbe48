import assert from 'node:assert/strict'
import { test } from 'node:test'
import { world } from '../../support/client/world.ts'

for (const version of ['0.0.1', '0.2.0', '0.4.0']) {
  test(`every kind of call to a broker of ${version} fails with the remedy`, async () => {
    await using w = await world()
    w.broker.version = version
    w.broker.create('t', 1)
    const calls: (() => Promise<unknown>)[] = [
      () => w.client.admin().describeCluster(),
      () => w.client.admin().createTopic('new'),
      () => w.client.producer().send({ topic: 't', value: 'v' }),
      () => w.client.consumer({ topic: 't' })[Symbol.asyncIterator]().next(),
      () => w.client.consumer({ topic: 't', group: 'g' }).run({ eachRecord: async () => {} }),
    ]
    for (const call of calls)
      await assert.rejects(w.until(call()), {
        code: 'UNSUPPORTED_VERSION',
        message: new RegExp(`runs release ${version}`),
        hint: /upgrade the brokers/,
      })
  })
}

for (const version of ['0.5.0', '0.10.0', '1.0.0']) {
  test(`a broker of ${version} is used`, async () => {
    await using w = await world()
    w.broker.version = version
    assert.equal((await w.until(w.client.admin().describeCluster())).brokerVersion, version)
  })
}
