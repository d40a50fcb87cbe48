// Damaged HTTP and Walrus requests, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../src/base/bytes.ts'
import { type Prng, prng } from '../../../src/base/prng.ts'
import { ROUTES } from '../../../src/listeners/http/routes.ts'
import { encodeFrames, WalrusFrameReader } from '../../../src/model/walrus-frame.ts'
import { poolsInUse } from '../../support/broker/memory.ts'
import { damaged, pick } from '../../support/damage.ts'
import { seedCount } from '../../support/seed-count.ts'
import { HttpClient } from './http/client.ts'
import { createTopic, withListeners } from './memory/broker.ts'

const SEEDS = seedCount(40, 1)
const REQUESTS = 1000
const VALUES = [
  -1,
  0,
  1,
  1.5,
  2 ** 31,
  2 ** 53,
  1e308,
  '',
  't',
  '__proto__',
  '\ud800',
  null,
  [],
  {},
]
const PARAMETERS = [
  'partition',
  'offset',
  'timestamp',
  'last',
  'from',
  'limit',
  'contains',
  'after',
]
const BODIES: Readonly<Record<string, unknown>> = {
  produce: {
    records: [
      { key: 'k', value: { base64: 'AA==' }, headers: [{ key: 'h', value: null }] },
      { value: 'v', partition: 0, timestamp: 5 },
      { key: 1, value: { a: [1, ' '] }, headers: { h: 2 } },
    ],
  },
  createTopic: { name: 'u', policy: { partitions: 1, retention_ms: 1000 }, ifNotExists: true },
  resetOffsets: { topic: 't', to: 'earliest', dryRun: true },
}

function damagedText(rng: Prng, text: string): string {
  return Buffer.from(damaged(rng, utf8(text))).toString()
}

/** Keeps the JSON valid, and replaces some of its values. */
function withOtherValues(rng: Prng, body: unknown): string {
  return JSON.stringify(body, (_, value: unknown) =>
    rng.below(8) === 0 ? pick(rng, VALUES) : value,
  )
}

test('damaged queries, cursors and JSON bodies get typed errors and leave no memory charged [long]', async () => {
  const routes = ROUTES.filter(({ method }) => method !== 'DELETE')
  assert.ok(Object.keys(BODIES).every((id) => routes.some((route) => route.id === id)))
  for (let seed = 1; seed <= SEEDS; seed++) {
    await withListeners({}, async (cluster) => {
      const rng = prng(seed)
      const cursor = `${await createTopic(cluster)}.0-0`
      const statuses = new Set<number>()
      for (let i = 0; i < REQUESTS; i++) {
        const { id, method, path, example } = pick(rng, routes)
        const query = new URLSearchParams()
        if (method === 'GET' && rng.below(3) === 0) query.set('cursor', damagedText(rng, cursor))
        else if (method === 'GET')
          query.set(pick(rng, PARAMETERS), JSON.stringify(pick(rng, VALUES)).replaceAll('"', ''))
        const valid = BODIES[id] ?? example ?? {}
        const body =
          rng.below(2) === 0
            ? damaged(rng, utf8(JSON.stringify(valid)))
            : utf8(withOtherValues(rng, valid))
        const line = `${method} ${path.replace(':name', 't')}?${query.toString()}`
        const http = new HttpClient(cluster, { readBody: async () => body })
        const { status, outcome } = await http.send(line)
        const what = `seed ${seed}: ${line} ${Buffer.from(body).toString()}: ${outcome}`
        assert.ok(status < 500 && status < 300 === (outcome === 'ok'), what)
        statuses.add(status)
      }
      assert.ok(statuses.has(200) && statuses.has(400))
      await cluster.sleep(100)
      assert.deepEqual(poolsInUse(cluster.broker().memory), [])
    })
  }
})

/** The requests that a broker must answer: complete frames, and headers with an invalid length. */
function requestsIn(input: Buffer): number {
  let count = 0
  for (let at = 0; at + 4 <= input.length; ) {
    const length = input.readUInt32LE(at)
    at += 4 + length
    if (at <= input.length || length > 65_536) count++
  }
  return count
}

test('every damaged Walrus request gets one response and leaves no memory charged', async () => {
  const commands = ['PUT t é v', 'PUT t v \u0085', 'GET t', 'STATE t', 'METRICS', 'REGISTER t']
  for (let seed = 1; seed <= SEEDS; seed++) {
    await withListeners({ received: 4096, responses: 4096 }, async (cluster) => {
      const rng = prng(seed)
      await createTopic(cluster)
      const { streams } = cluster.clientPorts()
      for (let i = 0; i < REQUESTS / 20; i++) {
        const bodies = Array.from({ length: 20 }, () => {
          const body = utf8(pick(rng, commands))
          return rng.below(3) === 0 ? body : damaged(rng, body)
        })
        const input = i % 2 === 0 ? encodeFrames(bodies) : damaged(rng, encodeFrames(bodies))
        const address = cluster.broker().walrus ?? assert.fail()
        const socket = await streams.connect(address, { timeoutMs: 1000 })
        const frames = new WalrusFrameReader(2 ** 20)
        const responses: string[] = []
        await new Promise((onClose) => {
          socket.handle({
            onData: (chunk) =>
              frames.push(chunk, (body) => responses.push(Buffer.from(body ?? []).toString())),
            onClose,
          })
          socket.write([input])
          socket.end()
        })
        assert.equal(responses.length, requestsIn(Buffer.from(input)), `seed ${seed}, client ${i}`)
        for (const response of responses) assert.match(response, /^(OK|EMPTY$|ERR |\{)/)
      }
      await cluster.sleep(100)
      assert.deepEqual(poolsInUse(cluster.broker().memory), [])
    })
  }
})
