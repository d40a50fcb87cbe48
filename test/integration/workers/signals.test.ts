import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { test } from 'node:test'
import type { HandlerContext } from '../../../src/client/run/api.ts'
import { RetryAfter } from '../../../src/client/run/retry-after.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { createFilled, uncommittedOf, withTopic } from '../groups/support.ts'
import { startWorker } from './support.ts'

type Use = (signal: AbortSignal, work: Promise<void>) => Promise<unknown>

const SEES: Record<string, Use> = {
  'reads aborted': (signal, work) => work.then(() => signal.aborted),
  'catches throwIfAborted': (signal, work) =>
    work.then(() => signal.throwIfAborted()).catch(() => {}),
  listens: (signal) => new Promise((resolve) => signal.addEventListener('abort', resolve)),
  'sets onabort': (signal) => new Promise((resolve) => Object.assign(signal, { onabort: resolve })),
  'uses AbortSignal.any': (signal, work) => {
    const joined = AbortSignal.any([signal])
    return work.then(() => assert.ok(joined.aborted))
  },
  'uses AbortSignal.any late': (signal, work) => work.then(() => AbortSignal.any([signal])),
  'reads the reason': (signal, work) => work.then((): unknown => signal.reason),
  'has made a Request': (signal, work) => {
    const request = new Request('http://127.0.0.1/', { signal })
    return work.then(() => request.signal.aborted)
  },
}
const MISSES: Record<string, Use> = {
  'never looks': (_, work) => work,
  'looked only earlier': async (signal, work) => signal.aborted || work,
  'called throwIfAborted earlier': (signal, work) => {
    signal.throwIfAborted()
    return work
  },
  'has stopped listening': (signal, work) => {
    const listener = (): void => {}
    signal.addEventListener('abort', listener)
    signal.removeEventListener('abort', listener)
    return work
  },
}

for (const [handler, handlerGraceMs] of [
  ['eachRecord', 0],
  ['eachRecord', 2000],
  ['eachBatch', 0],
] as const)
  for (const [name, use] of Object.entries({ ...SEES, ...MISSES }))
    test(`a close ${name in SEES ? 'repeats' : 'commits'} the work of an ${handler} that ${name} and returns, with ${handlerGraceMs} ms of grace`, () =>
      withTopic({ records: 2 }, async (c) => {
        let calls = 0
        let firstHasHeard = false
        const handle = (_: unknown, { signal }: HandlerContext): unknown =>
          ++calls === 1
            ? signal.addEventListener('abort', () => (firstHasHeard = signal.aborted))
            : use(signal, c.sleep(5000))
        const { consumer, ended } = startWorker(
          c,
          { [handler]: handle, handlerGraceMs },
          { maxBatchRecords: 1 },
        )
        await c.until(() => calls === 2, 1000)
        await consumer.close()
        assert.deepEqual([await ended, firstHasHeard], [undefined, true])
        assert.deepEqual(await uncommittedOf(c), name in SEES ? ['t:0:1'] : [])
      }))

/** Whether a call that outlives its time limit is repeated, and the warnings about the runtime. */
async function outliveLimit(c: Cluster, group: string, call: (context: HandlerContext) => unknown) {
  let calls = 0
  const eachRecord = (_: unknown, context: HandlerContext): unknown => ++calls > 1 || call(context)
  const run = { handlerTimeoutMs: 100, retry: {}, eachRecord }
  const { ended, logs } = startWorker(c, run, { group, stopAtEnd: true })
  assert.equal(await ended, undefined)
  const warnings = logs.filter(({ message }) => message.includes('this runtime')).length
  return { isRepeated: calls > 1, warnings }
}

test('a time limit fails only the calls that saw the signal, without the fallback on this Node.js', () =>
  withTopic({ records: 1 }, async (c) => {
    for (const [i, [name, use]] of Object.entries({ ...SEES, ...MISSES }).entries()) {
      const result = await outliveLimit(c, `g${i}`, ({ signal }) => use(signal, c.sleep(1000)))
      assert.deepEqual(result, { isRepeated: name in SEES, warnings: 0 }, name)
    }
  }))

test('where AbortSignal.any leaves no trace, the SDK warns and repeats the calls that took the signal and outlived it', (t) =>
  withTopic({ records: 1 }, async (c) => {
    const any = AbortSignal.any.bind(AbortSignal)
    t.mock.method(AbortSignal, 'any', (all: AbortSignal[]) => any(all.length === 1 ? [] : all))
    const cases: [boolean, (context: HandlerContext) => unknown][] = [
      [true, ({ signal }) => c.sleep(1000).then(() => signal)],
      [true, (context) => c.sleep(1000).then(() => context.signal)],
      [false, ({ signal }) => signal.aborted],
      [false, () => c.sleep(1000)],
    ]
    for (const [i, [isRepeated, call]] of cases.entries())
      assert.deepEqual(await outliveLimit(c, `g${i}`, call), { isRepeated, warnings: 1 }, `${i}`)
  }))

test('a time limit fires the signal and uses an attempt, and the key waits until the handler settles', () =>
  withTopic({ records: 2 }, async (c) => {
    const events: string[] = []
    const worker = startWorker(
      c,
      {
        concurrency: 4,
        handlerTimeoutMs: 100,
        retry: { attempts: 2 },
        onFailure: (_, error) => events.push((error as Error).message),
        eachRecord: async ({ offset }, { attempt, signal }) => {
          events.push(`${offset}/${attempt} ${signal.aborted}`)
          await c.sleep(1000)
          if (offset === 0) events.push(`aborted ${signal.aborted}`)
        },
      },
      { stopAtEnd: true },
    )
    await worker.ended
    assert.deepEqual(events, [
      '0/1 false',
      'aborted true',
      '0/2 false',
      'aborted true',
      'the handler did not finish within 100 ms',
      '1/1 false',
    ])
  }))

for (const autoCommit of [true, false])
  test(`RetryAfter uses an attempt only if it says so (autoCommit: ${autoCommit})`, () =>
    withTopic({ records: 1 }, async (c) => {
      const calls: number[][] = []
      let firstMs: number | undefined
      const worker = startWorker(
        c,
        {
          retry: { attempts: 2, isRetriable: () => false },
          eachRecord: (_, { attempt }) => {
            firstMs ??= c.now
            const count = calls.push([attempt, Math.round((c.now - firstMs) / 100)])
            throw new RetryAfter(700, { usesAttempt: count > 2 })
          },
        },
        { autoCommit },
      )
      assert.ok((await worker.ended) instanceof RetryAfter)
      assert.deepEqual(calls, [
        [1, 0],
        [1, 7],
        [1, 14],
        [2, 21],
      ])
    }))

test("a handler's enterWith reaches no other call, and the context of run() reaches all", () =>
  withTopic({ partitions: 2, records: 20 }, async (c) => {
    const storage = new AsyncLocalStorage<string>()
    const seen = new Set<string | undefined>()
    const eachRecord = (_: unknown, { attempt }: HandlerContext): void => {
      seen.add(storage.getStore())
      storage.enterWith('handler')
      if (attempt === 1) throw new Error('again')
    }
    const run = { concurrency: 4, retry: {}, nonBlockingRetries: true, eachRecord }
    await storage.run('run', () => startWorker(c, run, { stopAtEnd: true }).ended)
    storage.disable()
    assert.deepEqual([...seen], ['run'])
  }))

test('closing the client while run() or a pipeline looks up its topics is no error', () =>
  withTopic({}, async (c) => {
    for (const topic of ['dead', 'out']) await createFilled(c, topic, 1)
    const client = c.connect()
    const input = { group: 'p', topic: 't' }
    const runs = [
      client.consumer({ group: 'g', topic: 't' }).run({ deadLetterTopic: 'dead', eachRecord() {} }),
      client.pipeline({ input, output: { topic: 'out' }, transform: () => null }).run(),
    ]
    await client.close()
    assert.deepEqual(await Promise.all(runs), [undefined, undefined])
  }))

test("a copy, a proxy and an heir of a handler's context have its signal", () =>
  withTopic({ records: 1 }, async (c) => {
    const copies: HandlerContext[] = []
    const eachRecord = async (_: unknown, context: HandlerContext) =>
      void copies.push({ ...context }, new Proxy(context, {}), Object.create(context))
    startWorker(c, { eachRecord })
    await c.until(() => copies.length > 0)
    assert.deepEqual(Reflect.ownKeys(copies[0] ?? {}), ['attempt', 'crashes', 'signal'])
    for (const { signal } of copies) assert.ok(signal instanceof AbortSignal)
  }))
