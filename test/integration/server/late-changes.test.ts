// An attempt that a client gave up must not undo the changes that it made afterwards.

import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { Output } from '../../../src/cli/output.ts'
import { Clients, runCommand } from '../../../src/cli/shell/run.ts'
import type { Admin } from '../../../src/client/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { fetch } from '../../../src/wire/native/fetch.ts'
import { isCloseNotice, requestFrame } from '../../../src/wire/native/header.ts'
import { hello } from '../../../src/wire/native/hello.ts'
import { alterTopic } from '../../../src/wire/native/topics.ts'
import { RawClient } from '../../support/broker/raw-client.ts'
import { simulate } from '../../support/simulate.ts'

interface Change {
  readonly first: (admin: Admin, options?: { timeoutMs: number }) => Promise<unknown>
  readonly second: (admin: Admin) => Promise<unknown>
  readonly state: (admin: Admin) => Promise<unknown>
}

const names = (admin: Admin) => admin.listTopics()

const CHANGES: Readonly<Record<string, Change>> = {
  'a purge by retention': {
    first: (admin, options) => admin.alterTopic('t', { retentionMs: 1000 }, options),
    second: (admin) => admin.alterTopic('t', { retentionMs: -1 }),
    state: async (admin) => (await admin.describeTopic('t')).policy.retentionMs,
  },
  'the deletion of a topic': {
    first: (admin, options) => admin.deleteTopic('t', options),
    second: (admin) => admin.createTopic('t'),
    state: names,
  },
  'the deletion of a missing topic': {
    first: (admin, options) => admin.deleteTopic('u', options),
    second: (admin) => admin.createTopic('u'),
    state: names,
  },
  'the creation of a topic': {
    first: (admin, options) => admin.createTopic('u', options),
    second: (admin) => admin.deleteTopic('u'),
    state: names,
  },
}

for (const [change, { first, second, state }] of Object.entries(CHANGES)) {
  // The broker refuses the attempt after the long pause. After the short one, the client still waits.
  for (const pauseMs of [4500, 25_000]) {
    test(`${change} is not applied late by a broker that was paused for ${pauseMs} ms`, () =>
      simulate({ warmUpMs: 4000, settings: { metadataShards: 1 } }, async (cluster) => {
        const seeds = cluster.machines.map(({ host }) => host).reverse()
        const admin = cluster
          .connect({ seeds, requestTimeoutMs: 6000 }, cluster.clientPorts('far'))
          .admin()
        await admin.createTopic('t', { policy: { retentionMs: -1 } })
        for (const { host } of cluster.machines)
          cluster.world.network.change('far', host, { latencyMs: [20, 20] })
        cluster.machine(2).pause(pauseMs, false)
        await first(admin)
        // Its time-out ends before the unanswered attempt does, so the client cannot promise success.
        await assert.rejects(second(admin), { code: 'TIMEOUT', message: /nothing was changed/ })
        await cluster.sleep(6000)
        await second(admin)
        const expected = await state(admin)
        await cluster.sleep(pauseMs)
        assert.deepEqual(await state(admin), expected)
      }))
  }
}

test('eg-cli ends a command only when its unanswered attempt can take effect no more', () =>
  simulate({ warmUpMs: 4000 }, async (cluster) => {
    const seeds = cluster.machines.map(({ host }) => host).join()
    const out = new Output({
      stdout: new PassThrough(),
      stderr: new PassThrough(),
      stdoutIsTerminal: false,
      stderrIsTerminal: false,
      json: false,
    })
    const connect = (list: readonly string[]) => cluster.connect({ seeds: list })
    const shell = { version: '0', out, env: {}, seeds, connect, confirm: undefined }
    const clients = new Clients(connect)
    const options = { signal: new AbortController().signal, stdin: undefined }
    const run = (line: string) => runCommand(shell, clients, line.split(' '), options)
    assert.equal(await run('create-topic first'), 0)
    cluster.machine(0).pause(4000, false)
    const beganMs = cluster.now
    assert.equal(await run('create-topic t'), 0)
    assert.ok(cluster.now - beganMs >= 17_000)
  }))

test("a broker that has stalled refuses to change a group's offsets for a few seconds", () =>
  simulate({ warmUpMs: 4000 }, async (cluster) => {
    await cluster.admin.createTopic('t')
    await cluster.admin.resetOffsets('g', 'earliest', { topic: 't' })
    const admin = cluster.connect({ seeds: [cluster.machine(2).host] }).admin()
    cluster.machine(2).pause(6000, false)
    await cluster.sleep(6001)
    const remove = () => admin.deleteGroup('g', { timeoutMs: 500 })
    await assert.rejects(remove(), { message: /has just been stalled/ })
    await cluster.sleep(5000)
    await remove()
  }))

test('a change is not applied after it has waited for long in a connection that was not read', () =>
  simulate({ warmUpMs: 4000 }, async (cluster) => {
    const { topicId } = await cluster.admin.createTopic('t', { policy: { replicationFactor: 3 } })
    await cluster.sleep(500)
    const partitions = [{ topicId, partition: 0, offset: 0, maxBytes: 2 ** 23 }]
    const poll = { partitions, minBytes: 1, maxBytes: 2 ** 23, maxWaitMs: 20_000 }
    const socket = await cluster.ports.streams.connect(cluster.broker().client, { timeoutMs: 1000 })
    socket.handle({ onData() {}, onDrain() {}, onClose() {} })
    socket.write([
      requestFrame(hello, 1, 1, { versionMin: 1, versionMax: 1, clientName: '', clusterId: '' }),
      ...[2, 3].map((id) => requestFrame(fetch, 1, id, poll)),
      requestFrame(alterTopic, 1, 4, { name: 't', changes: { retentionMs: 1000 } }),
    ])
    await cluster.sleep(17_000)
    await cluster.admin.alterTopic('t', { retentionMs: -1 })
    await cluster.sleep(10_000)
    assert.equal((await cluster.admin.describeTopic('t')).policy.retentionMs, -1)
  }))

test('closing a client ends its wait for an unanswered attempt', () =>
  simulate({ warmUpMs: 4000 }, async (cluster) => {
    const client = cluster.connect({ seeds: cluster.machines.map(({ host }) => host) })
    await client.admin().createTopic('t')
    cluster.machine(0).pause(30_000, false)
    await client.admin().deleteTopic('t', { timeoutMs: 9000 })
    const closedMs = cluster.now
    await Promise.all([client.changesSettled(), client.close()])
    assert.ok(cluster.now - closedMs < 1000)
  }))

for (const [change, { first, second, state }] of Object.entries(CHANGES)) {
  test(`${change} that timed out does not undo the client's next change`, () =>
    simulate({ warmUpMs: 4000, settings: { metadataShards: 1 } }, async (cluster) => {
      const seeds = cluster.machines.map(({ host }) => host).reverse()
      const admin = cluster.connect({ seeds }, cluster.clientPorts('far')).admin()
      await admin.createTopic('t', { policy: { retentionMs: -1 } })
      cluster.machine(2).pause(4500, false)
      await assert.rejects(first(admin, { timeoutMs: 500 }), { code: 'TIMEOUT' })
      await first(admin).catch(() => {})
      await second(admin)
      const wanted = await state(admin)
      await cluster.sleep(20_000)
      assert.deepEqual(await state(admin), wanted)
    }))
}

test('after an unanswered change, only a change that it could undo is held back', () =>
  simulate({ warmUpMs: 4000, settings: { metadataShards: 1 } }, async (cluster) => {
    const seeds = cluster.machines.map(({ host }) => host).reverse()
    const admin = cluster.connect({ seeds }).admin()
    const brief = { timeoutMs: 2000 }
    await admin.createTopic('t')
    cluster.machine(2).pause(30_000, false)
    await assert.rejects(admin.deleteTopic('t', brief), { code: 'TIMEOUT' })
    await admin.deleteTopic('t', brief)
    await admin.createTopic('u', brief)
    await assert.rejects(admin.createTopic('t', brief), {
      code: 'TIMEOUT',
      message: /earlier change .* could undo it for another 1\d s; nothing was changed/,
    })
    assert.deepEqual(await admin.listTopics(), ['u'])
  }))

/** Creates and deletes one topic through broker 2 until `end` has ended it. Returns the longest call. */
async function longestCallAcross(cluster: Cluster, end: () => unknown): Promise<number> {
  const seeds = cluster.machines.map(({ host }) => host).reverse()
  const admin = cluster.connect({ seeds }, cluster.clientPorts('far')).admin()
  for (const { host } of cluster.machines)
    cluster.world.network.change('far', host, { latencyMs: [20, 20] })
  let longestMs = 0
  const timed = async (call: () => Promise<unknown>): Promise<void> => {
    const beganMs = cluster.now
    await call()
    longestMs = Math.max(longestMs, cluster.now - beganMs)
  }
  let endsAtMs = Infinity
  const ending = cluster.sleep(1000).then(async () => {
    await end()
    endsAtMs = cluster.now + 1000
  })
  while (cluster.now < endsAtMs) {
    await timed(() => admin.createTopic('t'))
    await timed(() => admin.deleteTopic('t'))
  }
  await ending
  await cluster.sleep(20_000)
  assert.deepEqual(await admin.listTopics(), [])
  return longestMs
}

test('a change that meets a planned stop does not hold back the next one', () =>
  simulate({ warmUpMs: 4000 }, async (cluster) => {
    const longestMs = await longestCallAcross(cluster, () => cluster.stop(2))
    assert.ok(longestMs < 2000, `a call took ${longestMs} ms`)
  }))

test('a change that meets a crash holds back the next one', () =>
  simulate({ warmUpMs: 4000 }, async (cluster) => {
    const longestMs = await longestCallAcross(cluster, () => cluster.machine(2).kill())
    assert.ok(longestMs > 10_000, `the longest call took ${longestMs} ms`)
  }))

for (const wantsCloseNotice of [true, undefined] as const) {
  test(`a stopping broker answers a long poll, and then sends ${wantsCloseNotice ? 'the requested' : 'no'} close notice`, () =>
    simulate({ warmUpMs: 4000 }, async (cluster) => {
      const { topicId } = await cluster.admin.createTopic('t', { policy: { replicationFactor: 3 } })
      await cluster.sleep(500)
      const { host, port } = cluster.broker().client
      const client = await RawClient.connect(port, host, cluster.ports.streams)
      const greeting = { versionMin: 1, versionMax: 1, clientName: '', clusterId: '' }
      await client.ask(hello, { ...greeting, ...(wantsCloseNotice && { wantsCloseNotice }) })
      const partitions = [{ topicId, partition: 0, offset: 0, maxBytes: 1000 }]
      const poll = { partitions, minBytes: 1, maxBytes: 1000, maxWaitMs: 20_000 }
      const answered = client.ask(fetch, poll)
      await cluster.sleep(100)
      await Promise.all([cluster.stop(0), answered, client.closed])
      assert.deepEqual(client.strays.map(isCloseNotice), wantsCloseNotice ? [true] : [])
    }))
}
