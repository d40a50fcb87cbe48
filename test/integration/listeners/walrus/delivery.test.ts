import assert from 'node:assert/strict'
import { test } from 'node:test'
import { REQUEST_TIMEOUT_MS } from '../../../../src/listeners/walrus/timings.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { secured } from '../../../support/setups.ts'
import { simulate, timed } from '../../../support/simulate.ts'
import { connectWalrus, numbered, pipeline } from '../../../support/walrus.ts'
import { connectAs } from '../../auth/walrus-support.ts'
import { ALL, sendTo, withWalrus } from './support.ts'

async function totalOf(cluster: Cluster, name: string): Promise<number> {
  const series = new RegExp(`^eastguard_topic_${name}_total\\{topic="t"\\} (\\d+)$`, 'm')
  const texts = await Promise.all(ALL.map((index) => cluster.machine(index).metrics.render()))
  return texts.reduce((sum, text) => sum + Number(series.exec(text)?.[1] ?? 0), 0)
}

test('6,000 pipelined Walrus PUTs and GETs share disk syncs, and complete within a second', () =>
  simulate(withWalrus(), async (cluster) => {
    const client = await connectWalrus(cluster, 0)
    await pipeline(client, ['REGISTER t', 'PUT t first', 'GET t'])
    const startedAt = cluster.now
    const operations = cluster.machine().disk.operations
    await pipeline(client, numbered('PUT t ', 6000))
    assert.deepEqual(await pipeline(client, Array(6000).fill('GET t')), numbered('OK ', 6000))
    assert.ok(cluster.now - startedAt < 1000)
    assert.ok(cluster.machine().disk.operations - operations < 300)
  }))

test('GETs count each record as consumed once, also when they read a batch in parts', () =>
  simulate(withWalrus(), async (cluster) => {
    const client = await connectWalrus(cluster, 0)
    const total = (name: string): Promise<number> => totalOf(cluster, name)
    await pipeline(client, ['REGISTER t', 'PUT t first'])
    await pipeline(client, numbered('PUT t ', 5))
    assert.equal(await client.request('GET t'), 'OK first')
    assert.equal(await total('consumed_records'), 1)
    for (const response of [...numbered('OK ', 5), 'EMPTY'])
      assert.equal(await client.request('GET t'), response)
    assert.equal(await total('consumed_records'), 6)
    assert.ok((await total('consumed_bytes')) > 0)
    assert.equal(await total('consumed_bytes'), await total('produced_bytes'))
  }))

test('a GET that loses the race for the cursor counts nothing as consumed', () =>
  simulate(withWalrus(), async (cluster) => {
    const clients = await Promise.all(ALL.map((node) => connectWalrus(cluster, node)))
    for (const command of ['REGISTER t', ...numbered('PUT t ', 30)])
      await clients[0]?.request(command)
    for (let i = 0; i < 10; i++) await Promise.all(clients.map((client) => client.request('GET t')))
    assert.equal(await totalOf(cluster, 'consumed_records'), 30)
  }))

test('concurrent GETs return each entry once, and no node is starved', () =>
  simulate(withWalrus(), async (cluster) => {
    await pipeline(await connectWalrus(cluster, 0), ['REGISTER t', ...numbered('PUT t ', 2000)])
    const read: string[] = []
    const nodes = [...ALL, ...ALL]
    let unserved = nodes.length
    await Promise.all(
      nodes.map(async (node) => {
        const client = await connectWalrus(cluster, node)
        for (let served = 1; unserved > 0; served++) {
          read.push(await client.request('GET t'))
          if (served === 3) unserved--
        }
      }),
    )
    assert.deepEqual(read.sort(), numbered('OK ', read.length).sort())
  }))

for (let seed = 0; seed < seedCount(60, 3); seed++) {
  test(`a fail-over neither repeats nor silently drops an entry, seed ${seed}`, () =>
    simulate(withWalrus(), { seed }, async (cluster) => {
      const [writer, reader] = [
        await connectWalrus(cluster, (seed + 1) % 3),
        await connectWalrus(cluster, (seed + 2) % 3),
      ]
      await pipeline(writer, ['REGISTER t', 'PUT t first', 'GET t'])
      void cluster.sleep(40 + seed).then(() => cluster.kill(seed % 3))
      const stored: number[] = []
      const read: number[] = []
      let failedGets = 0
      const get = async (): Promise<string> => {
        const response = await reader.request('GET t')
        if (response.startsWith('OK')) read.push(Number(response.slice(3)))
        if (response.startsWith('ERR')) failedGets++
        return response
      }
      for (let i = 0; i < 40; i++) {
        const [response] = await Promise.all([writer.request(`PUT t ${i}`), get()])
        if (response === 'OK') stored.push(i)
      }
      while ((await get()) !== 'EMPTY');
      assert.ok(stored.length >= 37)
      assert.deepEqual(
        read,
        [...new Set(read)].sort((a, b) => a - b),
      )
      assert.ok(stored.filter((i) => !read.includes(i)).length <= failedGets)
    }))
}

test('without a quorum, pipelined requests fail within five seconds', () =>
  simulate(withWalrus(), async (cluster) => {
    await pipeline(await connectWalrus(cluster, 0), ['REGISTER t', 'PUT t a', 'PUT t b', 'GET t'])
    cluster.kill(1)
    cluster.kill(2)
    const commands = ['PUT t c', 'GET t', 'REGISTER u', 'STATE u']
    const expectErrors = async (requests: string[]): Promise<void> => {
      const client = await connectWalrus(cluster, 0)
      const startedAt = cluster.now
      for (const response of await pipeline(client, requests)) assert.match(response, /^ERR \w/)
      assert.ok(cluster.now - startedAt < 5000)
    }
    for (const first of commands) await expectErrors([first, ...commands])
    cluster.kill(0)
    void cluster.start(0)
    await cluster.sleep(500)
    await expectErrors(commands)
  }))

test('a Walrus topic and its cursor gain replicas as nodes join, and survive losing the first node', () =>
  simulate(withWalrus({ initialTopic: 'logs' }), { brokers: 0 }, async (cluster) => {
    await cluster.start(0)
    assert.deepEqual(
      await pipeline(await connectWalrus(cluster, 0), ['PUT logs a', 'PUT logs b', 'GET logs']),
      ['OK', 'OK', 'OK a'],
    )
    await Promise.all([cluster.start(1), cluster.start(2)])
    await cluster.sleep(20_000)
    const { policy } = await cluster.admin.describeTopic('logs')
    assert.equal(policy.replicationFactor, 3)
    cluster.kill(0)
    await cluster.sleep(10_000)
    assert.equal(await sendTo(cluster, 1, 'GET logs'), 'OK b')
  }))

test("a broker refuses to start with another broker's node number or a changed one", () =>
  simulate(withWalrus(), { brokers: 0 }, async (cluster) => {
    await cluster.start(0, { settings: { nodeNumber: 7 } })
    await assert.rejects(cluster.start(1, { settings: { nodeNumber: 7 } }), {
      code: 'INVALID_CONFIG',
      message: /7 belongs to/,
    })
    await cluster.start(1, { settings: { nodeNumber: 0 } })
    assert.equal(JSON.parse(await sendTo(cluster, 1, 'METRICS')).id, 8)
    cluster.kill(1)
    await assert.rejects(
      cluster.start(1, { settings: { nodeNumber: 9 } }),
      /already has the node number 8/,
    )
  }))

test('a Walrus cursor skips deleted records at the end of the log, so that its lag reaches 0', () =>
  simulate(withWalrus(), async (cluster) => {
    const client = await connectWalrus(cluster, 0)
    await pipeline(client, ['REGISTER t', ...numbered('PUT t ', 5), 'GET t'])
    await cluster.admin.deleteRecords('t', 5)
    await cluster.sleep(1000)
    assert.equal(await client.request('GET t'), 'EMPTY')
    assert.equal((await cluster.admin.describeGroup('walrus.t')).lag, 0)
    assert.deepEqual(await pipeline(client, ['PUT t next', 'GET t']), ['OK', 'OK next'])
  }))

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
