// Every line of a release's surface.txt must still hold. Additions need no snapshot update.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { FIXTURES, releases } from './fixtures.ts'
import { surfaceOf } from './surface.ts'

for (const release of releases()) {
  // The newest release has nearly all that the earlier ones had.
  const mark = release === releases().at(-1) ? '' : ' [long]'
  test(`nothing public in ${release} was removed or changed${mark}`, async () => {
    const snapshot = readFileSync(join(FIXTURES, release, 'surface.txt'), 'utf8')
      .trim()
      .split('\n')
    const current = new Set(await surfaceOf('.', release, new Set(snapshot)))
    const broken = snapshot.filter((fact) => !current.has(fact))
    assert.equal(broken.length, 0, `true in ${release} but not any more:\n${broken.join('\n')}`)
  })
}
