import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { test } from 'node:test'
import { UseFilters, UseGuards } from '@nestjs/common'
import { EventPattern, MessagePattern, RpcException } from '@nestjs/microservices'
import {
  concat,
  finalize,
  interval,
  lastValueFrom,
  map,
  type Observable,
  of,
  range,
  throwError,
  toArray,
} from 'rxjs'
import { requestHeaders } from '../../../src/app/nestjs/messages.ts'
import { RetryAfter } from '../../../src/index.ts'
import { EastGuardProxy, EastGuardRecord } from '../../../src/nestjs.ts'
import { controller } from '../../support/nestjs.ts'
import { deferred, pause } from '../../support/time.ts'
import { Scene, until } from './support.ts'

const DOUBLE = controller(MessagePattern('ask'), (number: number) => 2 * number)

function all(replies: Observable<unknown>): Promise<unknown[]> {
  return lastValueFrom(replies.pipe(toArray()))
}

/** Answers a request with the result of the function that it names. */
function answering(ways: Record<string, () => unknown>, ...decorators: MethodDecorator[]) {
  return controller([MessagePattern('ask'), ...decorators], (name: string) => ways[name]?.())
}

test('callers that share a partition get their own replies, in their own context', async () => {
  await using scene = await Scene.with('ask')
  await scene.serve([DOUBLE])
  const proxies = [scene.proxy(), scene.proxy()] as const
  const storage = new AsyncLocalStorage<number>()
  const numbers = Array.from({ length: 200 }, (_, i) => i)
  const ask = (i: number) =>
    lastValueFrom(
      proxies[i % 2 ? 0 : 1].send('ask', i).pipe(map((reply) => [reply, storage.getStore()])),
    )
  assert.deepEqual(
    await Promise.all(numbers.map((i) => storage.run(i, ask, i))),
    numbers.map((i) => [2 * i, i]),
  )
  assert.equal((await scene.recordsOf('replies.test')).length, numbers.length)
  const groups = await scene.client.admin().listGroups()
  assert.deepEqual(
    groups.map(({ group }) => group),
    ['test.requests'],
  )
})

test('false is a request like any other, and a reply with NaN fails instead of becoming null', async () => {
  await using scene = await Scene.with('ask')
  await scene.serve([
    controller(MessagePattern('ask'), (isOdd: boolean) => isOdd && { cents: NaN }),
  ])
  const proxy = scene.proxy()
  assert.deepEqual(await all(proxy.send('ask', false)), [false])
  await assert.rejects(all(proxy.send('ask', true)), { message: /response.cents is NaN/ })
})

test('a caller gets values, streams and errors as with other transports', async () => {
  await using scene = await Scene.with('ask', 'guarded', 'filtered')
  let delays = 2
  const ways = {
    null: () => null,
    nothing: () => undefined,
    stream: () => range(1, 3),
    delayed: () =>
      delays-- > 0 ? Promise.reject(new RetryAfter(5, { usesAttempt: true })) : 'late',
    known: () => Promise.reject(new RpcException({ code: 7 })),
    secret: () => Promise.reject(new Error('a password')),
    partial: () =>
      concat(
        of(1),
        throwError(() => new RpcException('half')),
      ),
    bigint: () => 1n,
    large: () => 'x'.repeat(20_000_000),
    flood: () => range(0, 1000).pipe(map(() => 'x'.repeat(100_000))),
  }
  await scene.serve([
    answering(ways),
    controller([MessagePattern('guarded'), UseGuards({ canActivate: () => false })], () => 1),
    controller([MessagePattern('filtered'), UseFilters({ catch: ways.secret })], ways.known),
  ])
  const proxy = scene.proxy()
  const ask = (name: string, topic = 'ask') => all(proxy.send(topic, name))
  assert.deepEqual(await ask('null'), [null])
  assert.deepEqual(await ask('nothing'), [])
  assert.deepEqual(await ask('stream'), [1, 2, 3])
  assert.deepEqual(await ask('delayed'), ['late'])
  await assert.rejects(ask('known'), { code: 7 })
  await assert.rejects(ask('secret'), { status: 'error', message: 'Internal server error' })
  await assert.rejects(ask('', 'filtered'), { message: 'Internal server error' })
  await assert.rejects(ask('', 'guarded'), { message: 'Forbidden resource' })
  await assert.rejects(ask('partial'), { message: 'half' })
  await assert.rejects(ask('bigint'), { message: /could not be sent.*bigint/ })
  await assert.rejects(ask('large'), { message: /could not be sent/ })
  await assert.rejects(ask('flood'), { message: /emits faster/ })
  await assert.rejects(ask('', 'missing'), { code: 'UNKNOWN_TOPIC' })
})

test('a slow event or request holds up no other request', async () => {
  await using scene = await Scene.with('ask', 'orders')
  const [released, release] = deferred()
  let running = 0
  const slow = () => (running++, released.then(() => 'slow'))
  await scene.serve([
    answering({ slow, fast: () => 'fast' }),
    controller(EventPattern('orders'), slow),
  ])
  const proxy = scene.proxy()
  proxy.emit('orders', 1)
  const first = all(proxy.send('ask', 'slow'))
  await until(() => running === 2)
  assert.deepEqual(await all(proxy.send('ask', 'fast')), ['fast'])
  release()
  assert.deepEqual(await first, ['slow'])
})

test('an expired request fails its caller and is never handled; a later one waits for the server', async () => {
  await using scene = await Scene.with('ask')
  const hasty = scene.proxy({ timeoutMs: 200 })
  await hasty.connect()
  await assert.rejects(all(hasty.send('ask', 1)), { code: 'TIMEOUT' })
  const patient = all(scene.proxy().send('ask', 2))
  await until(async () => (await scene.recordsOf('ask')).length === 2)
  const handled: number[] = []
  await scene.serve([controller(MessagePattern('ask'), (number: number) => handled.push(number))])
  await patient
  assert.deepEqual(handled, [2])
  assert.match(scene.logged.join(), /skipped an expired request/)
})

test('an endless stream ends when its request expires, and fails when its server is replaced', async () => {
  await using scene = await Scene.with('ask')
  let ended = 0
  const endless = answering({ ticks: () => interval(10).pipe(finalize(() => ended++)) })
  const app = await scene.serve([endless], { closeTimeoutMs: 1000 })
  const hasty = scene.proxy({ timeoutMs: 500 })
  await hasty.connect()
  await assert.rejects(all(hasty.send('ask', 'ticks')), { code: 'TIMEOUT' })
  await until(() => ended === 1)

  const ticks: unknown[] = []
  const replies = scene.proxy().send('ask', 'ticks')
  const failed = assert.rejects(all(replies.pipe(map((tick) => ticks.push(tick)))), {
    code: 'ABORTED',
  })
  await until(() => ticks.length > 0)
  await app.close()
  assert.equal(ended, 2)
  await scene.serve([answering({ ticks: () => of('another run') })])
  await failed
  assert.deepEqual(ticks, [...ticks.keys()])
})

test('pending requests are limited, and one that is given up frees its place', async () => {
  await using scene = await Scene.with('ask')
  const proxy = scene.proxy({ maxPendingRequests: 1 })
  const subscription = proxy.send('ask', 1).subscribe()
  await assert.rejects(all(proxy.send('ask', 2)), { code: 'TOO_MANY_REQUESTS' })
  subscription.unsubscribe()
  await scene.serve([DOUBLE])
  assert.deepEqual(await all(proxy.send('ask', 3)), [6])
  assert.deepEqual(await all(proxy.send('ask', 4)), [8])
})

test('closes wait for a running request, and fail one that gets no reply in time', async () => {
  await using scene = await Scene.with('ask', 'unserved')
  const [started, onStarted] = deferred()
  const app = await scene.serve([
    answering({ slow: () => (onStarted(), pause(100).then(() => 'done')) }),
  ])
  const proxy = scene.proxy()
  const answered = all(proxy.send('ask', 'slow'))
  const unanswered = assert.rejects(all(proxy.send('unserved', 1)), { code: 'CLOSED' })
  await started
  await Promise.all([app.close(), proxy.close(), unanswered])
  assert.deepEqual(await answered, ['done'])
  await assert.rejects(all(proxy.send('ask', 1)), { code: 'CLOSED' })
})

test('a server replies only to reply topics, and goes on after bad requests', async () => {
  await using scene = await Scene.with('ask', 'orders')
  const handled: unknown[] = []
  await scene.serve([controller(MessagePattern('ask'), (value) => handled.push(value))], {
    requests: { concurrency: 1 },
  })
  const request = (value: string, topic: string) => ({
    topic: 'ask',
    value,
    headers: requestHeaders({ id: 'a', topic, partition: 0, expiresAtMs: Date.now() + 30_000 }),
  })
  await scene.client
    .producer()
    .sendBatch([
      request('1', 'orders'),
      request('2', 'replies.missing'),
      request('{', 'replies.test'),
      { topic: 'ask', value: '3' },
    ])
  await all(scene.proxy().send('ask', 4))
  assert.deepEqual(handled, [2, 3, 4])
  assert.deepEqual(await scene.recordsOf('orders'), [])
  assert.match(String((await scene.recordsOf('replies.test'))[0]?.value), /not JSON/)
  assert.match(scene.logged.join(), /invalid reply address.*a reply could not be sent/)
})

test('send needs a reply topic, and works once that exists, or exists again', async () => {
  await using scene = await Scene.with('ask')
  await scene.serve([DOUBLE])
  const without = new EastGuardProxy({ client: scene.options })
  await assert.rejects(all(without.send('ask', 1)), /needs the option replyTopic/)
  await without.close()

  const proxy = scene.proxy({ replyTopic: 'replies.late', timeoutMs: 2000 })
  const withId = new EastGuardRecord(1, { deduplicationId: 'a' })
  await assert.rejects(all(proxy.send('ask', withId)), /cannot have a deduplicationId/)
  await assert.rejects(proxy.connect(), { code: 'UNKNOWN_TOPIC' })
  await assert.rejects(all(proxy.send('ask', 1)), { code: 'UNKNOWN_TOPIC' })
  const admin = scene.client.admin()
  await admin.createTopic('replies.late')
  assert.deepEqual(await all(proxy.send('ask', 1)), [2])
  await admin.deleteTopic('replies.late')
  await admin.createTopic('replies.late')
  assert.deepEqual(await until(() => all(proxy.send('ask', 2)).catch(() => undefined)), [4])
})
