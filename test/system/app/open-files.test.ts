import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { clientsMax, clientsWithin, openFilesMax } from '../../../src/app/broker/open-files.ts'
import { simLog } from '../../../src/sim/ports/log.ts'
import { fc } from '../../support/fast-check.ts'
import { NO_PROC } from '../../support/platform.ts'

test('the client connection limit reserves half of the file descriptors, up to 4,096', () => {
  fc.assert(
    fc.property(
      fc.integer({ min: 2, max: 2 ** 20 }),
      fc.integer({ min: 1, max: 1e6 }),
      (limit, wanted) => {
        const clients = clientsWithin(limit, wanted)
        assert.ok(clients >= 1 && clients <= wanted)
        assert.ok(limit - clients >= Math.min(4096, Math.floor(limit / 2)))
      },
    ),
  )
  assert.equal(clientsWithin(undefined, 4096), 4096)
})

test('the open-file limit that the warning suggests is enough for all configured clients', () => {
  fc.assert(
    fc.property(fc.integer({ min: 2, max: 1e6 }), (wanted) => {
      const log = simLog()
      clientsMax(wanted, log, wanted)
      const [line] = log.lines
      const limit = Number(/ to (\d+)$/.exec(line?.message ?? '')?.[1])
      assert.equal(clientsWithin(limit, wanted), wanted)
    }),
  )
})

test("the process's open-file limit is detected on Linux", {
  skip: NO_PROC,
}, () => {
  const soft = Number(execFileSync('sh', ['-c', 'ulimit -n'], { encoding: 'utf8' }))
  assert.equal(openFilesMax(), soft)
})
