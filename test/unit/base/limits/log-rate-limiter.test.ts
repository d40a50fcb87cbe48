import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { LogRateLimiter } from '../../../../src/base/limits/log-rate-limiter.ts'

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
