import assert from 'node:assert/strict'
import { test } from 'node:test'
import { blocksOf, manualPages, parseBlocks } from './blocks.ts'
import { matches, specialCaseOf, testPages } from './run-pages.ts'
import { missingLine } from './shown-output.ts'
import { SEPARATE_PAGES, SPECIAL_CASES } from './special-cases.ts'

test('every special case applies to a block', () => {
  const blocks = manualPages().flatMap(blocksOf)
  assert.deepEqual(
    SPECIAL_CASES.filter((each) => !blocks.some((block) => matches(each, block))),
    [],
  )
})

test('shown output may differ from a run in its numbers, but not in its words or order', () => {
  const printed = 'stored 12 KiB\nwaiting\nsettled\n'
  assert.equal(missingLine('stored 3 B\n...\nsettled\n', printed), undefined)
  assert.equal(missingLine('saved 12 KiB\n', printed), 'saved 12 KiB')
  assert.equal(missingLine('settled\nwaiting\n', printed), 'waiting')
})

test('output inside a list item belongs to its command, and may leave out lines and columns', () => {
  const item = ['```sh', 'list', '```', '', '```text', '...', '│ a │ ... │ (c) │', '```']
  const page = `## Steps\n\n1. Run:\n\n${item.join('\n').replace(/^(?=.)/gm, '   ')}\n`
  const [{ heading, output } = assert.fail(), ...others] = parseBlocks('page.md', page)
  assert.deepEqual([heading, others], ['Steps', []])
  assert.equal(missingLine(output, '│ a │ b │ (c) │\n'), undefined)
  assert.equal(missingLine(output, '│ a │ b │ c │\n'), '│ a │ ... │ (c) │')
})

test('output that stands alone in a guide has a command, or a reason to have none', () => {
  const guides = manualPages().filter((page) => !/^(docs\/reference|examples)\//.test(page))
  const unchecked = guides.flatMap(blocksOf).filter((block) => {
    const { command, skip } = specialCaseOf(block) ?? {}
    return block.language === 'text' && (command ?? skip) === undefined
  })
  assert.deepEqual(unchecked, [])
})

const pages = manualPages().filter(
  (page) => !SEPARATE_PAGES.some((separate) => separate.page === page),
)
testPages('the README and the first guide', pages.slice(0, 2))
// These pages build on what the first two leave behind.
testPages('the README and the pages that use its cluster [long]', pages)
