import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { EXEMPTIONS, TORTURE_EXEMPTIONS } from '../../src/sim/checkers/exemptions.ts'

test('every listed exemption is granted somewhere', () => {
  const code = ['src/sim', 'test/unit/broker/groups/kafka/mixed']
    .flatMap((folder) =>
      readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => `${folder}/${name}`),
    )
    .filter((path) => path.endsWith('.ts'))
    .map((path) => readFileSync(path, 'utf8'))
  const named = new Set(
    Array.from(code.join('').matchAll(/exempt\(\s*'([\w-]+)'/g), ([, name]) => name),
  )
  assert.deepEqual(
    Object.keys(EXEMPTIONS).filter((name) => !named.has(name)),
    [],
  )
  for (const [file, quoted] of TORTURE_EXEMPTIONS)
    assert.ok(
      readFileSync(`test/system/torture/${file}`, 'utf8').includes(quoted),
      `${file}: ${quoted}`,
    )
})
