import { EastGuard, jsonSerde, stringSerde } from 'eastguard'
import { startBroker } from 'eastguard/testing'

const ACCOUNTS = ['account-1', 'account-2', 'account-3']
const serializers = { keySerializer: stringSerde(), valueSerializer: jsonSerde() }
const deserializers = { keyDeserializer: stringSerde(), valueDeserializer: jsonSerde() }
// A service would leave out `stopAtEnd` and run until it is closed.
const orders = { topic: 'orders', stopAtEnd: true, ...deserializers }

const broker = await startBroker()
const client = new EastGuard({ seeds: [broker.address] })

async function placeOrders() {
  const producer = client.producer({ name: 'checkout', ...serializers })
  const records = Array.from({ length: 30 }, (_, id) => ({
    topic: 'orders',
    key: ACCOUNTS[id % ACCOUNTS.length],
    value: { id, cents: id === 13 ? -1 : 100 },
  }))
  await producer.sendBatch(records)
  console.log(`placed ${records.length} orders`)
}

/** Exactly once: one settlement per valid order. */
function settle() {
  const pipeline = client.pipeline({
    input: { group: 'settlement', ...orders },
    output: { topic: 'settlements', ...serializers },
    transform: ({ key, value }) => (value.cents > 0 ? { key, value: { order: value.id, cents: value.cents } } : null),
  })
  return pipeline.run()
}

/** At least once: accounts are checked concurrently, and each account's orders in order. */
async function audit() {
  const passed = new Set()
  await client.consumer({ group: 'audit', ...orders }).run({
    concurrency: 4,
    deadLetterTopic: 'orders-rejected',
    eachRecord: ({ value }) => {
      if (value.cents <= 0) throw new Error('the amount must be positive')
      passed.add(value.id)
    },
  })
  console.log(`audit passed ${passed.size} orders`)
  for await (const { value } of client.consumer({ ...orders, topic: 'orders-rejected' })) {
    console.log(`audit rejected order ${value.id}`)
  }
}

async function printBalances() {
  const balances = new Map(ACCOUNTS.map((account) => [account, 0]))
  for await (const { key, value } of client.consumer({ ...orders, topic: 'settlements' })) {
    balances.set(key, balances.get(key) + value.cents)
  }
  console.log(`settled ${[...balances].map((entry) => entry.join(': ')).join(', ')}`)
}

try {
  const admin = client.admin()
  for (const topic of ['orders', 'settlements', 'orders-rejected']) {
    await admin.createTopic(topic, { policy: { partitions: 4, idempotence: 'required' } })
  }
  await placeOrders()
  await Promise.all([settle(), audit()])
  await printBalances()

  console.log('settling every order again, as after a crash before the commit')
  await admin.resetOffsets('settlement', 'earliest')
  await settle()
  await printBalances()
} finally {
  await client.close()
  await broker.stop()
}
