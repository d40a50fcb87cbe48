import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { nodeStreams } from '../../../src/io/tcp/node-streams.ts'
import { ReadScheduler } from '../../../src/io/tcp/read-scheduler.ts'
import { deferred } from '../../support/time.ts'

/**
 * Runs event loop turns over sockets that always have data, and returns the reads of each turn.
 * Upper-case names have priority. Like Node, it reads a socket up to 32 times per turn.
 */
function readsPerTurn(readMs: Readonly<Record<string, number>>, turns: number): string[] {
  let now = 0
  const due: (() => void)[] = []
  const scheduler = new ReadScheduler({ monotonic: () => now, nextTurn: (run) => due.push(run) })
  const readers = Object.entries(readMs).map(([name, ms]) => ({
    name,
    ms,
    hasReadPriority: name === name.toUpperCase(),
    throttled: false,
    setThrottled(throttled: boolean): void {
      this.throttled = throttled
    },
  }))
  return Array.from({ length: turns }, () => {
    let order = ''
    for (const reader of readers) {
      for (let i = 0; i < 32 && !reader.throttled; i++) {
        now += reader.ms
        order += reader.name
        scheduler.onRead(reader, reader.ms)
      }
    }
    for (const run of due.splice(0)) run()
    return order
  })
}

test('a socket is read until the time budget of the event loop turn is spent', () => {
  assert.deepEqual(readsPerTurn({ a: 0.25 }, 1), ['a'.repeat(32)])
  assert.deepEqual(readsPerTurn({ a: 4 }, 2), ['aaa', 'aaa'])
})

test('client sockets are read round-robin, and a broker socket in every event loop turn', () => {
  const turns = readsPerTurn({ a: 10, b: 10, c: 10, P: 10 }, 5)
  assert.deepEqual(turns, ['abcP', 'aP', 'bP', 'cP', 'aP'])
})

test('slow event loop turns delay reads of client sockets but do not starve them', () => {
  assert.deepEqual(readsPerTurn({ a: 10, P: 60 }, 6), ['aP', 'P', 'P', 'P', 'aP', 'P'])
})

test("a throttled socket delivers every byte and respects its owner's pause", async () => {
  const sent = randomBytes(2 * 1024 * 1024)
  const chunks: Uint8Array[] = []
  let paused = false
  let readsWhilePaused = 0
  const [closed, onClose] = deferred()
  const listener = await nodeStreams.listen({ host: '127.0.0.1', port: 0 }, (connection) => {
    const onData = (chunk: Uint8Array): void => {
      if (paused) readsWhilePaused++
      // Block for longer than the budget of a turn.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 12)
      if (chunks.push(chunk.slice()) % 2 === 0) return
      paused = true
      connection.pause()
      void pause(20).then(() => {
        paused = false
        connection.resume()
      })
    }
    connection.handle({ onData, onClose: () => onClose() })
  })
  const client = await nodeStreams.connect(listener.address, { timeoutMs: 5000 })
  client.handle({ onData: () => {}, onClose: () => {} })
  client.write([sent])
  client.end()
  await closed
  await listener.close()
  assert.ok(Buffer.concat(chunks).equals(sent))
  assert.equal(readsWhilePaused, 0)
})
