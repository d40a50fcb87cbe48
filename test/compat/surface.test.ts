// Every line of a release's surface.txt must still hold. Additions need no snapshot update.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { FIXTURES, releases } from './fixtures.ts'
import { surfaceOf } from './surface.ts'

const SURFACE = 'surface.txt'

for (const release of releases(SURFACE)) {
  test(`nothing public in ${release} was removed or changed`, async () => {
    const snapshot = readFileSync(join(FIXTURES, release, SURFACE), 'utf8')
      .trim()
      .split('\n')
    const current = new Set(await surfaceOf('.', release, new Set(snapshot)))
    const broken = snapshot.filter((fact) => !current.has(fact))
    assert.equal(broken.length, 0, `true in ${release} but not any more:\n${broken.join('\n')}`)
  })
}
