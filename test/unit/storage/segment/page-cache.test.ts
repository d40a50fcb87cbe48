// Which reads and writes of segment files ask to bypass the page cache.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Disk } from '../../../../src/ports/disk.ts'
import { simDisk } from '../../../../src/sim/ports/disk.ts'
import type { StoredSegment } from '../../../../src/storage/segment/types.ts'
import {
  appendAll,
  counted,
  KEY,
  LISTENER,
  Model,
  type Rig,
  rig,
  withSegment,
} from '../../../support/storage/segments.ts'

/** Records `read` or `write` and the access of each call on a log file. */
function recording(calls: string[]): Disk {
  const disk = counted(simDisk().mount())
  return {
    ...disk,
    async open(path, options) {
      const file = await disk.open(path, options)
      const note = (call: string, access: string = 'cached'): unknown =>
        path.endsWith('.log') && calls.push(`${call} ${access}`)
      return {
        ...file,
        read(into, position, access) {
          note('read', access)
          return file.read(into, position)
        },
        write(buffers, position, access) {
          note('write', access)
          return file.write(buffers, position)
        },
      }
    },
  }
}

async function fill(r: Rig, segment: StoredSegment, model: Model = new Model()): Promise<void> {
  for (let i = 0; i < 100; i++) {
    appendAll(r, segment, [model.make(0, 2000)])
    await r.engine.flush()
  }
}

function kinds(calls: string[]): string[] {
  return [...new Set(calls.splice(0))]
}

test('blocks bypass the page cache, except in a range whose consumer lately read from a file', async () => {
  const calls: string[] = []
  const r = rig(recording(calls))
  const create = (key: Partial<typeof KEY>) => r.engine.create({ ...KEY, ...key }, LISTENER)
  const [segment, model] = [create({}), new Model()]
  await fill(r, segment, model)
  await segment.read(0, 99, 1)
  await fill(r, segment, model)
  assert.deepEqual(kinds(calls), ['write uncached'], 'a consumer within the cache')

  await segment.read(0, 0, 1)
  assert.deepEqual(kinds(calls), ['read cached'])
  await fill(r, segment, model)
  await fill(r, create({ segment: 2 }))
  assert.deepEqual(kinds(calls), ['write cached'], 'the same range')
  await fill(r, create({ range: 1 }))
  assert.deepEqual(kinds(calls), ['write uncached'], 'another range')

  r.clock.advance(10_000)
  await fill(r, segment, model)
  assert.deepEqual(kinds(calls), ['write uncached'], 'the consumer has stopped')
  await r.engine.close()
})

test('a digest reads past the page cache, and does not count as a consumer', async () => {
  const calls: string[] = []
  const { r, segment } = withSegment(recording(calls))
  await fill(r, segment)
  await segment.seal(segment.end)
  await segment.digest(undefined, async () => {})
  await fill(r, r.engine.create({ ...KEY, segment: 2 }, LISTENER))
  assert.deepEqual(kinds(calls), ['write uncached', 'read uncached'])
  await r.engine.close()
})
