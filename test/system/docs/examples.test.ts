import assert from 'node:assert/strict'
import { test } from 'node:test'
import { blocksOf, manualPages } from './blocks.ts'
import { matches, testPages } from './run-pages.ts'
import { SEPARATE_PAGES, SPECIAL_CASES } from './special-cases.ts'

test('every special case applies to a block', () => {
  const blocks = manualPages().flatMap(blocksOf)
  assert.deepEqual(
    SPECIAL_CASES.filter((each) => !blocks.some((block) => matches(each, block))),
    [],
  )
})

const pages = manualPages().filter(
  (page) => !SEPARATE_PAGES.some((separate) => separate.page === page),
)
testPages('the README and the first guide', pages.slice(0, 2))
// These pages build on what the first two leave behind.
testPages('the README and the pages that use its cluster [long]', pages)
