import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type ArgumentsHost,
  type NestInterceptor,
  Scope,
  UseFilters,
  UseGuards,
  UseInterceptors,
  UsePipes,
} from '@nestjs/common'
import { ExecutionContextHost } from '@nestjs/core/helpers/execution-context-host.js'
import {
  BaseRpcExceptionFilter,
  EventPattern,
  MessagePattern,
  RpcException,
  Transport,
} from '@nestjs/microservices'
import { EMPTY, lastValueFrom, mergeMap, of, timer } from 'rxjs'
import { headerValue, RetryAfter, stringSerde } from '../../../src/index.ts'
import {
  EASTGUARD,
  type EastGuardContext,
  EastGuardProxy,
  EastGuardRecord,
  EastGuardServer,
  type EastGuardServerParts,
} from '../../../src/nestjs.ts'
import { controller } from '../../support/nestjs.ts'
import { deferred, pause } from '../../support/time.ts'
import { Scene, until } from './support.ts'

const PASS: NestInterceptor = { intercept: (_, next) => next.handle() }

function raise(error: unknown): never {
  throw error
}

test('an event reaches its handler with its key, headers and metadata, once per id', async () => {
  await using scene = await Scene.with('orders')
  const seen: unknown[] = []
  await scene.serve([
    controller(EventPattern('orders', EASTGUARD), (order, context) => {
      const { tenant, trace } = context.getMetadata()
      seen.push([order, context.getPattern(), context.getRecord().key?.toString(), tenant, trace])
    }),
    controller(EventPattern({ of: 'another transport' }, Transport.TCP), () => assert.fail()),
  ])
  const proxy = scene.proxy()
  proxy.setOnDispatchHook((packet) =>
    Object.assign(packet, { metadata: { tenant: 'x', trace: 't' } }),
  )
  const options = { key: 'k', headers: { tenant: 'a' }, deduplicationId: '1' }
  const emit = () => lastValueFrom(proxy.emit('orders', new EastGuardRecord({ id: 1 }, options)))
  assert.deepEqual([(await emit()).duplicate, (await emit()).duplicate], [undefined, true])
  // The close must store an event that nobody waits for.
  proxy.emit('orders', new EastGuardRecord({ id: 2 }, { key: 'k' }))
  await proxy.close()
  await until(() => seen.length === 2)
  assert.deepEqual(seen, [
    [{ id: 1 }, 'orders', 'k', 'a', 't'],
    [{ id: 2 }, 'orders', 'k', 'x', 't'],
  ])
})

/** Each makes controllers for a topic, in which `step` runs once per attempt, and may throw. */
const PLACES: Record<
  string,
  (on: MethodDecorator, step: () => void) => ReturnType<typeof controller>[]
> = {
  handler: (on, step) => [controller(on, step)],
  promise: (on, step) => [controller(on, () => pause(1).then(step))],
  observable: (on, step) => [controller(on, () => timer(1).pipe(mergeMap(async () => step())))],
  intercepted: (on, step) => [controller([on, UseInterceptors(PASS)], step)],
  guard: (on, step) => [
    controller([on, UseGuards({ canActivate: () => (step(), true) })], () => {}),
  ],
  pipe: (on, step) => [
    controller([on, UsePipes({ transform: (value) => value === 1 && step() })], () => {}),
  ],
  scoped: (on, step) => [controller(on, step, Scope.REQUEST)],
  first: (on, step) => [controller(on, step), controller(on, () => pause(1))],
  second: (on, step) => [controller(on, () => EMPTY), controller(on, () => pause(1).then(step))],
  'logging-filter': (on, step) => [controller([on, UseFilters({ catch() {} })], step)],
  'async-filter': (on, step) => [controller([on, UseFilters({ async catch() {} })], step)],
  'base-filter': (on, step) => [controller([on, UseFilters(new BaseRpcExceptionFilter())], step)],
  'throwing-filter': (on, step) => [
    controller([on, UseInterceptors(PASS), UseFilters({ catch: raise })], step),
  ],
}

test("RetryAfter and other errors reach the worker from every part of NestJS's pipeline", async () => {
  const topics = Object.keys(PLACES)
  await using scene = await Scene.with(...topics)
  const calls = new Map<string, number>()
  const controllers = Object.entries(PLACES).flatMap(([topic, place]) =>
    place(EventPattern(topic), () => {
      const call = (calls.get(topic) ?? 0) + 1
      calls.set(topic, call)
      if (call <= 3) throw new RetryAfter(1)
      throw call === 4 ? new Error('an outage') : new RangeError(`bad ${topic}`)
    }),
  )
  const isRetriable = (error: unknown): boolean => !(error instanceof RangeError)
  const retry = { attempts: 3, backoffMs: 1, isRetriable }
  await scene.serve(controllers, { events: { concurrency: 20, retry, deadLetterTopic: 'dead' } })
  const proxy = scene.proxy()
  for (const topic of topics) proxy.emit(topic, 1)
  await until(async () => (await scene.recordsOf('dead')).length === topics.length)
  assert.deepEqual(
    (await scene.recordsOf('dead'))
      .map((letter) => String(headerValue(letter, 'eastguard.dead-letter.error')))
      .sort(),
    topics.map((topic) => `RangeError: bad ${topic}`).sort(),
  )
  assert.deepEqual(new Set(calls.values()), new Set([5]))
})

test('a filter that returns a value handles an event, but never gets RetryAfter', async () => {
  await using scene = await Scene.with('orders')
  const caught: unknown[] = []
  const filter = UseFilters({ catch: (error: Error) => of(caught.push(error.message)) })
  const errors = [new RetryAfter(1), new RpcException({ why: 'known' })]
  const app = await scene.serve([
    controller([EventPattern('orders'), filter], () => raise(errors.shift())),
  ])
  scene.proxy().emit('orders', 1)
  await until(() => caught.length > 0)
  await app.close()
  assert.deepEqual(caught, ["{ why: 'known' }"])
  const { partitions } = await scene.client.admin().describeGroup('test')
  assert.deepEqual(
    partitions.map(({ committed }) => committed),
    [1],
  )
})

test('the errors of other transports stay hidden', async () => {
  await new EastGuardServer({ group: 'test' }).close()
  const host: ArgumentsHost = new ExecutionContextHost(['payload', {}])
  await assert.rejects(lastValueFrom(new BaseRpcExceptionFilter().catch(new RetryAfter(1), host)), {
    status: 'error',
    message: 'Internal server error',
  })
})

test('without a dead-letter topic, a failed event stops the server and stays uncommitted', async () => {
  await using scene = await Scene.with('orders')
  const fault = new Error('no stock')
  const app = await scene.serve([controller(EventPattern('orders'), () => raise(fault))])
  const statuses: string[] = []
  app.status.subscribe((status) => statuses.push(status))
  const [failed, onFailed] = deferred<unknown>()
  app.on('error', onFailed)
  scene.proxy().emit('orders', 'text')
  assert.equal(await failed, fault)
  assert.deepEqual(statuses, ['running', 'failed'])
  assert.equal((await app.unwrap<EastGuardServerParts>().events?.status())?.state, 'failed')

  const [handled, onHandled] = deferred<unknown>()
  await scene.serve([controller(EventPattern('orders'), onHandled)], {
    consumer: { valueDeserializer: stringSerde() },
  })
  assert.equal(await handled, '"text"')
})

test('a close waits for an observable, between the processing hooks, and commits it', async () => {
  await using scene = await Scene.with('orders')
  const steps: string[] = []
  const app = await scene.create([
    controller(EventPattern('orders'), (_, context: EastGuardContext) => {
      steps.push(`attempt ${context.getAttempt()}`)
      return timer(100).pipe(mergeMap(async () => steps.push('handled')))
    }),
  ])
  const server = (app as unknown as { getTransportServer(): EastGuardServer }).getTransportServer()
  server.setOnProcessingStartHook((_, __, done) => void (steps.push('start'), done()))
  server.setOnProcessingEndHook(() => steps.push('end'))
  app.status.subscribe((status) => steps.push(status))
  await app.listen()
  scene.proxy().emit('orders', 1)
  await until(() => steps.includes('attempt 1'))
  await app.close()
  assert.deepEqual(steps, ['running', 'start', 'attempt 1', 'handled', 'end', 'closed'])
  const { partitions, members } = await scene.client.admin().describeGroup('test')
  assert.deepEqual([partitions[0]?.committed, members], [1, []])
})

test('listen rejects for a missing topic, and for a pattern that cannot work', async () => {
  await using scene = await Scene.with('orders')
  const serve = (...patterns: MethodDecorator[]) =>
    scene.serve(patterns.map((pattern) => controller(pattern, () => {})))
  await assert.rejects(serve(EventPattern('orders'), MessagePattern('missing')), {
    code: 'UNKNOWN_TOPIC',
  })
  await assert.rejects(
    scene.serve([controller(EventPattern('orders'), () => {})], {
      events: { deadLetterTopic: 'missing' },
    }),
    { code: 'UNKNOWN_TOPIC' },
  )
  await assert.rejects(serve(MessagePattern({ cmd: 'sum' })), /a topic name such as/)
  await assert.rejects(serve(MessagePattern('orders'), EventPattern('orders')), /only handler/)
})

test('a failed emit is reported to its subscriber, or else logged', async () => {
  await using scene = await Scene.with('orders')
  const proxy = scene.proxy()
  await assert.rejects(lastValueFrom(proxy.emit('missing', 1)), { code: 'UNKNOWN_TOPIC' })
  for (const [pattern, data] of [
    [{ cmd: 'sum' }, 1],
    ['orders', undefined],
    ['orders', 1n],
  ])
    await assert.rejects(lastValueFrom(proxy.emit(pattern, data)), { code: 'INVALID_ARGUMENT' })
  assert.deepEqual(scene.logged, [])
  proxy.emit('missing', 1)
  await proxy.close()
  assert.deepEqual(scene.logged, ['an event could not be sent'])
  await assert.rejects(lastValueFrom(proxy.emit('orders', 1)), { code: 'CLOSED' })
})

test('options that would be ignored, or would break the transport, are refused', () => {
  const server = (options: object) => () => new EastGuardServer({ group: 'g', ...options })
  const proxy = (options: object) => () => new EastGuardProxy(options)
  const cases: [() => unknown, RegExp][] = [
    [server({ group: undefined }), /group is undefined/],
    [server({ seeds: ['a'] }), /has no 'seeds'/],
    [server({ client: { seed: 'a' } }), /did you mean seeds/],
    [server({ consumer: { autoCommit: false } }), /has no 'consumer.autoCommit'/],
    [server({ events: { concurrency: 0 } }), /concurrency is 0/],
    [server({ requests: { retry: {} } }), /has no 'retry'/],
    [proxy({ replyTopic: 'orders' }), /starts with 'replies.'/],
    [proxy({ producer: { transactionalId: 't' } }), /has no 'producer.transactionalId'/],
    [() => new EastGuardRecord(1, { id: 1 } as object), /has no 'id'/],
  ]
  for (const [create, message] of cases)
    assert.throws(create, { code: 'INVALID_ARGUMENT', message })
})
