import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { EastGuard } from 'eastguard'
import { startCluster } from 'eastguard/testing'

const topic = 'orders'
const KEYS = 200
const policy = {
  replicationFactor: 3,
  splitBytesPerSecond: 16 * 1024,
  splitWindowMs: 3000,
  mergeWindowMs: 5000,
  maxRanges: 8,
}

const say = (text) => console.log(`${(performance.now() / 1000).toFixed(0).padStart(3)} s  ${text}`)

say('starting three brokers')
const cluster = await startCluster({ brokers: 3 })
const client = new EastGuard({ seeds: cluster.seeds })
let loaded = true
let sent = 0
let received = 0

/** Each round writes its number to every key. */
async function produce() {
  const producer = client.producer()
  for (let round = 0; loaded; round++) {
    const value = String(round).padEnd(500)
    const sends = Array.from({ length: KEYS }, (_, n) => producer.send({ topic, key: `customer-${n}`, value }))
    sent += KEYS
    await Promise.all([...sends, sleep(200)])
  }
}

async function consume(consumer) {
  const text = new TextDecoder()
  const next = new Map()
  for await (const record of consumer) {
    const key = text.decode(record.key)
    const round = Number(text.decode(record.value))
    assert.equal(round, next.get(key) ?? 0, `a record of ${key} is missing or repeated`)
    next.set(key, round + 1)
    received++
  }
}

async function waitForRanges(wanted) {
  for (let shown = 0; shown !== wanted; await sleep(200)) {
    const { ranges } = await client.admin().describeTopic(topic)
    const active = ranges.filter(({ state }) => state === 'active')
    if (active.length === shown) continue
    shown = active.length
    active.sort((a, b) => a.firstPartition - b.firstPartition)
    const spans = active.map((range) => `[${range.firstPartition}-${range.endPartition - 1}]`)
    say(`ranges: ${shown}  ${spans.join(' ')}`)
  }
}

async function growAndShrink(consumer) {
  say('writing 500 KB/s')
  await waitForRanges(8)
  say(`killing ${cluster.broker(1).name}`)
  await cluster.broker(1).kill()
  await sleep(8000)
  say('stopping the load')
  loaded = false
  await waitForRanges(1)
  while (received < sent) await sleep(100)
  await consumer.close()
}

try {
  await client.admin().createTopic(topic, { policy })
  // The session outlasts a fail-over, so no record is delivered twice.
  const consumer = client.consumer({ topic, group: 'billing', sessionTimeoutMs: 30_000 })
  await Promise.all([produce(), consume(consumer), growAndShrink(consumer)])
  say(`${sent} records sent, ${received} received, each once and in the order of its key`)
} finally {
  await client.close()
  await cluster.stop()
}
