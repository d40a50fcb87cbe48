import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compacted, membersOf, parsed, type Span, valueAt } from '../../../src/base/json-source.ts'
import { fc } from '../../support/fast-check.ts'
import { seedCount } from '../../support/seed-count.ts'

function checkSpans(text: string, span: Span, value: unknown): void {
  assert.deepEqual(parsed(text, span), value)
  assert.equal(compacted(text, span), JSON.stringify(value))
  if (typeof value !== 'object' || value === null) return
  const parts = membersOf(text, span.start)
  assert.deepEqual(
    parts.map(([name], i) => (Array.isArray(value) ? String(i) : name)),
    Object.keys(value),
  )
  for (const [i, each] of Object.values(value).entries())
    checkSpans(text, parts[i]?.[1] as Span, each)
}

test('the spans of JSON text hold its values, whatever its white space', () => {
  const space = fc.constantFrom('', ' ', '\r\n\t ')
  const property = fc.property(fc.jsonValue(), space, (value, gap) => {
    const spaced = JSON.stringify(value).replace(/"(?:[^"\\]|\\.)*"|[{}[\],:]/g, `${gap}$&${gap}`)
    checkSpans(spaced, valueAt(spaced, 0), JSON.parse(spaced))
  })
  fc.assert(property, { numRuns: seedCount(50_000, 1000) })
})
