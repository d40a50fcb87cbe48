import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../src/base/prng.ts'
import type { ConsumerRecord } from '../../../src/client/api.ts'
import { Backlog, BacklogMemory } from '../../../src/client/run/progress/backlog.ts'
import { keyId } from '../../../src/client/run/records.ts'
import { MIB } from '../../../src/model/topic/policy.ts'
import { seedCount } from '../../support/seed-count.ts'

function recordOf(offset: number, key: string): ConsumerRecord {
  return {
    topic: 't',
    partition: 0,
    offset,
    timestamp: 0,
    key: Buffer.from(key),
    value: null,
    headers: [],
  }
}

test('the id of a key is its xxh32 followed by the top 21 bits of its CRC32C', () => {
  assert.equal(keyId(recordOf(0, '123456789')), 0x937bad67 * 2 ** 21 + (0xe3069283 >>> 11))
})

test('a backlog returns each record once and in the order of its key, whatever memory it gets', () => {
  for (let seed = 1; seed <= seedCount(5000, 100); seed++) {
    const rng = prng(seed)
    const log = Array.from({ length: 200 }, (_, n) => recordOf(n * 2, `k${rng.below(6)}`))
    const memory = new BacklogMemory()
    const othersAhead = 24 * MIB - rng.below(5000)
    memory.aheadBytes = othersAhead
    const backlog = new Backlog(memory)
    const unfinished: ConsumerRecord[] = []
    let [read, othersBytes] = [0, 0]
    for (let step = 0; read < log.length || unfinished.length > 0; step++) {
      assert.ok(step < 50_000, `seed ${seed} makes no progress`)
      const key = [...backlog.keys.values()][rng.below(6)]
      const action = rng.below(6)
      if (action === 0) {
        memory.bytes -= othersBytes
        othersBytes = rng.below(5) * 8 * MIB - rng.below(3000)
        memory.bytes += othersBytes
      } else if (action === 1 && read < log.length) {
        const record = log[read++] as ConsumerRecord
        unfinished.push(record)
        backlog.append(backlog.keys.get(keyId(record)) ?? backlog.add(keyId(record), 0), record)
      } else if (action === 2 && key !== undefined) {
        backlog.wait(key, rng.below(100))
      } else if (action === 3) {
        const target = backlog.nextToRead(rng.below(400))
        if (target === undefined) continue
        const from = target.unreadFrom - rng.below(10)
        const end = from + 1 + rng.below(60)
        const records = log.filter(({ offset }) => offset >= from && offset < end)
        for (const each of backlog.onRead(target, from, end, records))
          if (each.records.size > 0 && each.state === 'unread') each.state = 'queued'
      } else if (key?.records.size === 0) backlog.onMissing(key, rng.below(2) === 0)
      else if (key !== undefined) {
        assert.equal(key.count, unfinished.filter((record) => keyId(record) === key.id).length)
        const at = unfinished.findIndex((record) => keyId(record) === key.id)
        assert.deepEqual(key.records.peek(), unfinished.splice(at, 1)[0], `seed ${seed}`)
        backlog.shift(key)
        if (key.offset === Infinity) backlog.keys.delete(key.id)
      }
    }
    assert.deepEqual(
      [memory.bytes, memory.aheadBytes, backlog.keys.size],
      [othersBytes, othersAhead, 0],
    )
  }
})
