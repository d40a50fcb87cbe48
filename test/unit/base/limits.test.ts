import assert from 'node:assert/strict'
import { describe, it, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { LogRateLimiter } from '../../../src/base/limits/log-rate-limiter.ts'
import { PrioritySemaphore } from '../../../src/base/limits/priority-semaphore.ts'
import { TokenBucket } from '../../../src/base/limits/token-bucket.ts'

test('a token bucket gives its burst, refills at its rate, and pays off a debt first', () => {
  const bucket = new TokenBucket(2, 1000, 10)
  const taken = [0, 0, 0, 99, 100].map((nowMs) => bucket.take(nowMs))
  assert.deepEqual(taken, [true, true, false, false, true])
  bucket.charge(60_000, 7)
  assert.equal(bucket.debtMs(60_000), 500)
  assert.deepEqual([bucket.hasToken(60_599), bucket.hasToken(60_600)], [false, true])
})

describe('the log rate limiter', () => {
  it('reports immediately, then periodically with the suppressed count', () => {
    const seldom = new LogRateLimiter(100, 10)
    assert.equal(seldom.next('a', 0), 0)
    assert.equal(seldom.next('a', 1), undefined)
    assert.equal(seldom.next('b', 1), 0)
    assert.equal(seldom.next('a', 99), undefined)
    assert.equal(seldom.next('a', 100), 2)
    assert.equal(seldom.next('a', 101), undefined)
    assert.equal(seldom.next('a', 1000), 1)
    assert.equal(seldom.next('a', 2000), 0)
  })

  it('lets a burst of each name through in every period', () => {
    const limiter = new LogRateLimiter(100, 10, 2)
    const results = [0, 1, 2, 3, 100, 101, 102].map((nowMs) => limiter.next('a', nowMs))
    assert.deepEqual(results, [0, 0, undefined, undefined, 2, 0, undefined])
  })

  it('stays limited when given many distinct names, and reports them all again later', () => {
    const seldom = new LogRateLimiter(100, 10)
    const told = (nowMs: number): number => {
      const names = Array.from({ length: 1000 }, (_, i) => `name ${nowMs} ${i}`)
      return names.filter((name) => seldom.next(name, nowMs) !== undefined).length
    }
    assert.equal(told(0), 11)
    assert.equal(told(99), 0)
    assert.equal(seldom.next('name 0 3', 99), undefined)
    assert.equal(told(100), 11)
    assert.equal(seldom.next('a', 5000), 0)
    assert.equal(seldom.next('a', 5001), undefined)
  })
})

class Work {
  readonly begun: string[] = []
  private readonly ends = new Map<string, (error?: Error) => void>()

  of(name: string): () => Promise<string> {
    return () => {
      this.begun.push(name)
      return new Promise((resolve, reject) => {
        this.ends.set(name, (error) => (error === undefined ? resolve(name) : reject(error)))
      })
    }
  }

  async end(name: string, error?: Error): Promise<void> {
    this.ends.get(name)?.(error)
    await turn()
  }
}

test('a priority semaphore limits concurrency and starts waiting tasks in arrival order', async () => {
  const lanes = new PrioritySemaphore(2)
  const work = new Work()
  const all = ['a', 'b', 'c', 'd'].map((name) => lanes.run(work.of(name)))
  await turn()
  assert.deepEqual(work.begun, ['a', 'b'])
  await work.end('b')
  assert.deepEqual(work.begun, ['a', 'b', 'c'])
  for (const name of ['a', 'c', 'd']) await work.end(name)
  assert.deepEqual(await Promise.all(all), ['a', 'b', 'c', 'd'])
  void lanes.run(work.of('e'))
  void lanes.run(work.of('f'))
  void lanes.run(work.of('g'))
  await turn()
  assert.deepEqual(work.begun.slice(4), ['e', 'f'])
})

test('a priority semaphore starts urgent tasks before background tasks', async () => {
  const lanes = new PrioritySemaphore(1)
  const work = new Work()
  void lanes.run(work.of('a'))
  void lanes.run(work.of('calm'), 'calm')
  void lanes.run(work.of('urgent'))
  for (const name of ['a', 'urgent', 'calm']) await work.end(name)
  assert.deepEqual(work.begun, ['a', 'urgent', 'calm'])
})

test('a priority semaphore frees the slot of a failed task', async () => {
  const lanes = new PrioritySemaphore(1)
  const work = new Work()
  const failing = assert.rejects(lanes.run(work.of('a')), /no space/)
  const next = lanes.run(work.of('b'))
  await turn()
  await work.end('a', new Error('no space'))
  await work.end('b')
  await failing
  assert.equal(await next, 'b')
})
