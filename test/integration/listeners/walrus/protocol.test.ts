import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { walrusListener } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { connectWalrus, numbered, pipeline } from '../../../support/walrus.ts'
import { ALL, NODE_NUMBERS, sendTo, withWalrus } from './support.ts'

function frame(body: string | Buffer): Buffer {
  const header = Buffer.alloc(4)
  header.writeUInt32LE(Buffer.byteLength(body))
  return Buffer.concat([header, Buffer.from(body)])
}

type Table = readonly (readonly [request: string | Buffer, response: string])[]
const TABLE: Table = [
  ['REGISTER t', 'OK'],
  ['REGISTER t extra words', 'OK'],
  ['GET t', 'EMPTY'],
  ['PUT t "a b"', 'OK'],
  ['PUT t   é\n 😀 \t\r\n\u0085\u3000', 'OK'],
  ['PUT t \ufeffx\ufeff', 'OK'],
  ['GET t extra', 'OK "a b"'],
  ['GET t\n', 'OK   é\n 😀'],
  ['GET t', 'OK \ufeffx\ufeff'],
  ['GET t', 'EMPTY'],
  ['REGISTER', 'ERR REGISTER requires a topic'],
  ['PUT ', 'ERR PUT requires a topic'],
  ['GET', 'ERR GET requires a topic'],
  ['STATE', 'ERR STATE requires a topic'],
  ['PUT t  ', 'ERR PUT requires a payload'],
  ['PUT  x', 'ERR PUT requires a payload'],
  ['GET  x', 'ERR unknown topic '],
  ['REGISTER  x', 'ERR invalid topic name'],
  ['REGISTER a/b', 'ERR invalid topic name'],
  ['PUT u x', 'ERR unknown topic u'],
  ['STATE u', 'ERR unknown topic u'],
  ['get t', 'ERR unknown command'],
  [' GET t', 'ERR unknown command'],
  ['\ufeffGET t', 'ERR unknown command'],
  ['GET\tt', 'ERR unknown command'],
  [' ', 'ERR unknown command'],
  [Buffer.from('PUT t \xff', 'latin1'), 'ERR invalid utf-8'],
  ['', 'ERR invalid frame length'],
]
const LARGEST = 'x'.repeat(65_530)
const LIMITS: Table = [
  [`PUT t ${LARGEST}x`, 'ERR invalid frame length'],
  [`PUT t ${LARGEST}`, 'OK'],
  ['GET t', `OK ${LARGEST}`],
]

async function exchange(
  cluster: Cluster,
  node: number,
  bytes: Buffer,
  step: number,
): Promise<string> {
  const socket = await cluster.ports.streams.connect(walrusListener(node), { timeoutMs: 1000 })
  let received = ''
  socket.handle({
    onData(chunk) {
      received += Buffer.from(chunk).toString('latin1')
    },
    onClose() {},
  })
  for (let at = 0; at < bytes.length; at += step) {
    socket.write([bytes.subarray(at, at + step)])
    await cluster.sleep(2)
  }
  await cluster.sleep(1000)
  socket.end()
  return received
}

test('every Walrus node returns the expected bytes, however the requests are fragmented [long]', () =>
  simulate(withWalrus(), async (cluster) => {
    for (const node of ALL) {
      for (const [table, step] of [
        [TABLE, Infinity],
        [TABLE, 1],
        [LIMITS, 10_000],
      ] as const) {
        const column = (i: 0 | 1): Buffer => Buffer.concat(table.map((row) => frame(row[i])))
        assert.equal(await exchange(cluster, node, column(0), step), column(1).toString('latin1'))
      }
      assert.equal(await exchange(cluster, node, frame('PUT t half').subarray(0, 12), 12), '')
      assert.equal(await sendTo(cluster, node, 'GET t'), 'EMPTY')
    }
  }))

test('STATE and METRICS have the documented fields and the configured node ids', () =>
  simulate(withWalrus({ maxSegmentEntries: 10 }), async (cluster) => {
    const page = readFileSync('docs/reference/walrus.md', 'utf8')
    const [stateKeys, metricsKeys] = Array.from(
      page.matchAll(/```json(.*?)```/gs),
      ([, json = '']) => Object.keys(JSON.parse(json)),
    )
    await pipeline(await connectWalrus(cluster, 0), ['REGISTER t', ...numbered('PUT t ', 25)])
    const states: string[] = []
    for (const node of ALL) {
      const state = JSON.parse(await sendTo(cluster, node, 'STATE t'))
      assert.deepEqual(Object.keys(state), stateKeys)
      assert.deepEqual(state.sealed_segments, { 1: 10, 2: 10 })
      assert.deepEqual([state.current_segment, state.last_sealed_entry_offset], [3, 20])
      assert.equal(state.leader_node, state.segment_leaders[3])
      assert.deepEqual(new Set(Object.values(state.segment_leaders)), new Set(NODE_NUMBERS))

      const text = await sendTo(cluster, node, 'METRICS extra')
      const metrics = JSON.parse(text)
      assert.equal(text, JSON.stringify(metrics, undefined, 2))
      assert.deepEqual(Object.keys(metrics), metricsKeys)
      assert.equal(metrics.id, NODE_NUMBERS[node])
      const { configs, nodes } = metrics.membership_config.membership
      assert.deepEqual(configs, [[3, 5, 7]])
      assert.ok(nodes[3].addr.startsWith(`${walrusListener(1).host}:`))
      const applied = metrics.last_applied
      const leads = metrics.current_leader === metrics.id
      assert.deepEqual(metrics.replication, leads ? { 3: applied, 5: applied, 7: applied } : null)
      states.push(metrics.state)
    }
    assert.deepEqual(states.sort(), ['Follower', 'Follower', 'Leader'])
  }))

test('Walrus GET reads SDK records, skips deleted ones and reports unsupported records and topics', () =>
  simulate(withWalrus(), async (cluster) => {
    const client = await connectWalrus(cluster, 1)
    await pipeline(client, ['REGISTER t', ...numbered('PUT t ', 3)])
    const producer = cluster.client.producer()
    for (const value of [Uint8Array.of(0xff), 'native']) await producer.send({ topic: 't', value })
    await cluster.admin.deleteRecords('t', 2)
    await cluster.sleep(500)
    assert.deepEqual(await pipeline(client, Array(4).fill('GET t')), [
      'OK 2',
      'ERR the entry at offset 3 is not valid utf-8 and was skipped',
      'OK native',
      'EMPTY',
    ])
    await cluster.admin.deleteTopic('t')
    assert.deepEqual(await pipeline(client, ['REGISTER t', 'PUT t new', 'GET t']), [
      'OK',
      'OK',
      'OK new',
    ])
    await cluster.admin.createTopic('wide', { policy: { partitions: 2 } })
    for (const command of ['REGISTER', 'PUT', 'GET', 'STATE']) {
      assert.match(await client.request(`${command} wide x`), /^ERR topic wide has 2 partitions/)
    }
    assert.match(await client.request('PUT __eastguard_offsets x'), /^ERR /)
  }))
