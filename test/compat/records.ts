// The records of the compatibility tests. The data fixtures contain them, so do not change them.

import assert from 'node:assert/strict'
import type { EastGuard } from '../../src/index.ts'

export const FIRST_TIMESTAMP = 1_700_000_000_000
/** Records per topic in a data fixture. */
export const STORED = { sealed: 50, open: 20, 'wal-only': 10, empty: 0 } as const
export const POLICY = { partitions: 2, retentionMs: -1 } as const

const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const

function recordOf(topic: string, n: number) {
  return {
    topic,
    partition: n % 2,
    timestamp: FIRST_TIMESTAMP + n,
    key: n % 3 === 0 ? null : `key ${n}`,
    value: n % 7 === 6 ? null : `${topic} record ${n} é `.repeat(40),
    headers: [{ key: 'n', value: String(n) }],
  }
}

/** Writes the records `from` to `to - 1`, one batch each, using every codec in turn. */
export async function write(
  client: EastGuard,
  topic: string,
  from: number,
  to: number,
): Promise<void> {
  for (let n = from; n < to; n++) {
    await using producer = client.producer({ codec: CODECS[n % CODECS.length] ?? 'none' })
    assert.equal((await producer.send(recordOf(topic, n))).offset, n >> 1)
  }
}

/** Asserts that the topic, or its copy `storedAs`, holds exactly the first `count` records. */
export async function verify(
  client: EastGuard,
  topic: string,
  count: number,
  storedAs: string = topic,
): Promise<void> {
  // A small prefetch makes the consumer send flow-control credit.
  await using consumer = client.consumer({
    topic: storedAs,
    from: 'earliest',
    stopAtEnd: true,
    prefetchBytes: 1024,
  })
  const read = []
  for await (const { partition, offset, timestamp, key, value, headers } of consumer) {
    read.push({
      topic,
      partition,
      offset,
      timestamp,
      key: text(key),
      value: text(value),
      headers: headers.map((header) => ({ key: header.key, value: text(header.value) })),
    })
  }
  assert.deepEqual(
    read.sort((a, b) => a.timestamp - b.timestamp),
    Array.from({ length: count }, (_, n) => ({ ...recordOf(topic, n), offset: n >> 1 })),
  )
}

function text(bytes: Uint8Array | null): string | null {
  return bytes === null ? null : Buffer.from(bytes).toString()
}
