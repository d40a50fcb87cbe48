import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EastGuardError } from '../../../src/base/errors.ts'
import { code } from '../../support/client/error-code.ts'
import type { Fate } from '../../support/client/fake-broker.ts'
import { ADDRESS, topicWorld, world } from '../../support/client/world.ts'

test('a client connects on first use and shares one connection among all requests', async () => {
  await using w = await topicWorld(2)
  await w.pass(1000)
  assert.equal(w.broker.accepted, 0)
  const admin = w.client.admin()
  await w.until(
    Promise.all([
      admin.describeTopic('t'),
      admin.describeCluster(),
      admin.listOffsets('t', 'latest'),
    ]),
  )
  await w.until(w.client.producer().send({ topic: 't', value: 'x' }))
  assert.equal(w.broker.accepted, 1)
})

test('a call waits for a broker that has not started yet', async () => {
  await using w = await topicWorld(2)
  await w.broker.stop()
  const described = w.client.admin().describeTopic('t')
  await w.pass(3000)
  await w.broker.start(w.network.streams(ADDRESS.host))
  assert.equal((await w.until(described)).policy.partitions, 2)
})

test('a call to a stopped broker fails with CONNECTION_FAILED within its timeout', async () => {
  await using w = await world()
  await w.broker.stop()
  const described = w.client.admin().describeTopic('t', { timeoutMs: 700 })
  await assert.rejects(w.until(described), code('CONNECTION_FAILED'))
  assert.ok(w.clock.monotonic() <= 700, `${w.clock.monotonic()} ms`)
})

test('the client backs off between connection attempts', async () => {
  await using w = await world()
  await w.broker.stop()
  let attempts = 0
  const streams = w.network.streams(ADDRESS.host)
  const listener = await streams.listen(ADDRESS, (connection) => {
    attempts++
    connection.destroy()
  })
  const described = w.client.admin().describeTopic('t', { timeoutMs: 20_000 })
  described.catch(() => undefined)
  await w.pass(10_000)
  assert.ok(attempts >= 8 && attempts <= 30, `${attempts} attempts in ten seconds`)
  await assert.rejects(w.until(described))
  await listener.close()
})

test('an aborted client call rejects at once with ABORTED', async () => {
  await using w = await world()
  await w.broker.stop()
  const abort = new AbortController()
  const described = w.client.admin().describeTopic('t', { signal: abort.signal })
  described.catch(() => undefined)
  await w.pass(100)
  const before = w.clock.monotonic()
  abort.abort(new Error('enough'))
  await assert.rejects(described, code('ABORTED'))
  assert.equal(w.clock.monotonic(), before)
})

test('closing the client fails pending calls with CLOSED', async () => {
  const w = await world()
  await w.broker.stop()
  const described = w.client.admin().describeTopic('t')
  described.catch(() => undefined)
  await w.pass(100)
  await w.until(w.client.close())
  await assert.rejects(w.until(described), code('CLOSED'))
})

test('the client refuses a broker whose cluster id differs from the first handshake', async () => {
  await using w = await topicWorld(1)
  const admin = w.client.admin()
  await w.until(admin.describeTopic('t'))
  await w.broker.stop()
  w.broker.clusterId = 'd'.repeat(32)
  await w.broker.start(w.network.streams(ADDRESS.host))
  await assert.rejects(w.until(admin.describeTopic('t')), code('CLUSTER_MISMATCH'))
})

test('a peer that speaks another protocol is distinguished from an unreachable one', async () => {
  await using w = await world()
  await w.broker.stop()
  const listener = await w.network.streams(ADDRESS.host).listen(ADDRESS, (connection) => {
    connection.handle({ onData: () => undefined, onClose: () => undefined })
    connection.write([Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n')])
  })
  const described = w.client.admin().describeTopic('t', { timeoutMs: 300 })
  await assert.rejects(w.until(described), (error: EastGuardError) =>
    /not an EastGuard broker/.test(error.message),
  )
  await listener.close()
})

test('a broker that never answers the handshake is left after each connect timeout, until the call fails', async () => {
  await using w = await world(1, { connectTimeoutMs: 200 })
  await w.broker.stop()
  const openMs: number[] = []
  const listener = await w.network.streams(ADDRESS.host).listen(ADDRESS, (connection) => {
    const acceptedMs = w.clock.monotonic()
    const onClose = () => void openMs.push(w.clock.monotonic() - acceptedMs)
    connection.handle({ onData: () => undefined, onClose })
  })
  const described = w.client.admin().describeTopic('t', { timeoutMs: 1000 })
  await assert.rejects(w.until(described))
  assert.ok(openMs.length >= 2 && openMs.every((ms) => ms > 190 && ms < 210), openMs.join())
  assert.ok(w.clock.monotonic() <= 1000)
  await listener.close()
})

test('the client tries the next seed when a seed is unreachable', async () => {
  await using w = await topicWorld(1, { seeds: ['nobody:1', 'broker:2921'] })
  assert.equal((await w.until(w.client.admin().describeTopic('t'))).name, 't')
})

test('deleting a topic succeeds when the answer to the first attempt was lost', async () => {
  await using w = await topicWorld(1)
  const fates: Fate[] = [{ kind: 'reset', stored: true }]
  w.broker.fate = () => fates.shift() ?? { kind: 'answer' }
  await w.until(w.client.admin().deleteTopic('t'))
  assert.equal(w.broker.deletions, 1)
  await assert.rejects(w.until(w.client.admin().deleteTopic('t')), code('UNKNOWN_TOPIC'))
})

test('retries of createTopic reuse the same creation token', async () => {
  await using w = await world()
  const fates: Fate[] = [{ kind: 'reset', stored: true }]
  w.broker.fate = () => fates.shift() ?? { kind: 'answer' }
  const view = await w.until(w.client.admin().createTopic('new'))
  assert.equal(view.name, 'new')
  assert.equal(w.broker.tokens.length, 2)
  assert.equal(new Set(w.broker.tokens).size, 1)
  await assert.rejects(w.client.admin().createTopic('a/b'), code('INVALID_TOPIC_NAME'))
})

test('invalid seeds and timeouts are refused when the client is created', async () => {
  const bad = [{ seeds: [] }, { seeds: ['a:b'] }, { seeds: ['a:70000'] }, { requestTimeoutMs: 0 }]
  for (const options of bad) await assert.rejects(world(1, options), code('INVALID_ARGUMENT'))
})
