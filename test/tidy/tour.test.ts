import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'

const LINK_TO_CODE = /\[`(\w+)`\]\(\.\.\/\.\.\/(src\/[^)]+)\)/g

for (const page of ['tour', 'recipes']) {
  test(`every name that the ${page} page links to is declared in the linked file`, () => {
    const links = [...readFileSync(`docs/internals/${page}.md`, 'utf8').matchAll(LINK_TO_CODE)]
    assert.ok(links.length > 10)
    const missing = links.filter(([, name, path = '']) => {
      const topLevel = `(export )?(async )?(function|class|const|interface|type) ${name}\\b`
      const method = `  (private |async )*${name}[(<]`
      return !new RegExp(`^(${topLevel}|${method})`, 'm').test(readFileSync(path, 'utf8'))
    })
    assert.deepEqual(
      missing.map(([link]) => link),
      [],
    )
  })
}
