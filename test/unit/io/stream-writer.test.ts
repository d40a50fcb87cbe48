import assert from 'node:assert/strict'
import { once } from 'node:events'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { streamWriter } from '../../../src/io/log/stream-writer.ts'

const MIB = 1024 * 1024

test('log lines for a stalled reader are dropped beyond 4 MiB, and counted', async () => {
  const stream = new PassThrough()
  const dropped: number[] = []
  const write = streamWriter(stream, (lines) => dropped.push(lines))
  for (let i = 0; i < 10; i++) write('x'.repeat(MIB))
  assert.equal(stream.writableLength, 4 * MIB)
  await once(stream.resume(), 'drain')
  assert.deepEqual(dropped, [6])
})
