import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { Charge, MemoryAccount, MemoryPool } from '../../../../src/broker/memory/pool.ts'
import { seedCount } from '../../../support/seed-count.ts'

const KIB = 1024
const POOL_BYTES = 4096 * KIB
const MAIN_BYTES = 3072 * KIB

function newPool(): MemoryPool {
  return new MemoryPool(POOL_BYTES, () => {})
}

/** A new client's charge. Its `bytes` stay 0 until they are granted. */
function ask(pool: MemoryPool, bytes: number): Charge {
  const charge = new Charge(new MemoryAccount(pool))
  void charge.add(bytes)
  return charge
}

test('a pool stays within its limit, ends every wait and returns to zero', async () => {
  for (let seed = 1; seed <= seedCount(2000, 50); seed++) {
    const rng = prng(seed)
    const pool = newPool()
    const accounts = Array.from({ length: 12 }, () => new MemoryAccount(pool))
    const anyAccount = (): MemoryAccount => accounts[rng.below(accounts.length)] as MemoryAccount
    const charges: Charge[] = []
    let waits = 0
    for (let step = 0; step < 300; step++) {
      const action = rng.below(100)
      const bytes = 1 + rng.below(rng.below(3) === 0 ? 2000 * KIB : 200 * KIB)
      const other = charges[rng.below(charges.length)]
      if (action < 55) {
        const charge = new Charge(anyAccount())
        charges.push(charge)
        if (action < 15) charge.tryAdd(bytes)
        else {
          waits++
          void charge.add(bytes).then(() => waits--)
        }
      } else if (action < 65) other?.set(Math.floor(other.bytes / 2))
      else if (action < 99) other?.release()
      else anyAccount().close()
      const charged = charges.reduce((sum, charge) => sum + charge.bytes, 0)
      assert.equal(pool.bytes, charged, `seed ${seed}`)
      const largest = Math.max(...accounts.map((account) => account.bytes))
      // A charge that is granted alone moves its account's part of the reserve with it.
      assert.ok(pool.bytes <= POOL_BYTES || largest > MAIN_BYTES, `seed ${seed}`)
    }
    while (pool.bytes > 0) for (const charge of charges) charge.set(0)
    await Promise.resolve()
    assert.deepEqual([pool.waiting, waits], [0, 0], `seed ${seed}`)
  }
})

test('a large charge is granted although smaller ones never stop coming', () => {
  for (let seed = 1; seed <= seedCount(500, 20); seed++) {
    const rng = prng(seed)
    const pool = newPool()
    const smaller = (): Charge => ask(pool, 300 * KIB + rng.below(300 * KIB))
    const others = Array.from({ length: 20 }, smaller)
    const bytes = 1000 * KIB + rng.below(2 * POOL_BYTES)
    const large = ask(pool, bytes)
    for (let servedBytes = 0; large.bytes === 0; ) {
      const at = others.findIndex((charge) => charge.bytes > 0)
      const [served] = others.splice(at, 1) as [Charge]
      servedBytes += served.bytes
      served.release()
      others.push(smaller())
      assert.ok(servedBytes < 2 * others.length * bytes, `seed ${seed}`)
    }
  }
})

test('a charge that exceeds the pool is granted alone', () => {
  const pool = newPool()
  const first = ask(pool, 300 * KIB)
  const huge = ask(pool, 2 * POOL_BYTES)
  assert.equal(huge.bytes, 0)
  first.release()
  assert.equal(huge.bytes, 2 * POOL_BYTES)
  assert.equal(ask(pool, 300 * KIB).bytes, 0)
})

test('a small account passes large ones that wait', () => {
  const pool = newPool()
  ask(pool, MAIN_BYTES)
  assert.equal(ask(pool, 257 * KIB).bytes, 0)
  assert.equal(ask(pool, 256 * KIB).bytes, 256 * KIB)
})

test('a small account that had to wait is served as soon as the reserve has room', () => {
  const pool = newPool()
  ask(pool, MAIN_BYTES)
  const reserved = Array.from({ length: 4 }, () => ask(pool, 256 * KIB))
  const large = ask(pool, 300 * KIB)
  for (let i = 0; i < 20; i++) {
    const small = ask(pool, 256 * KIB)
    assert.equal(small.bytes, 0)
    reserved.shift()?.release()
    assert.equal(small.bytes, 256 * KIB, `waiter ${i}`)
    reserved.push(small)
  }
  assert.equal(large.bytes, 0)
})

test("one client's many waiters do not delay another client", () => {
  const pool = newPool()
  const holder = ask(pool, MAIN_BYTES)
  const greedy = new MemoryAccount(pool)
  for (let i = 0; i < 100; i++) void new Charge(greedy).add(1024 * KIB)
  const other = ask(pool, 1024 * KIB)
  holder.release()
  assert.equal(other.bytes, 1024 * KIB)
})
