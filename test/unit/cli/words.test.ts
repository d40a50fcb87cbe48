import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { quoteWord, splitWords, UnfinishedQuote } from '../../../src/cli/shell/words.ts'

test('splitting a line of quoted words returns the original words for any content', () => {
  fc.assert(
    fc.property(fc.array(fc.string({ unit: 'grapheme' })), (words) => {
      assert.deepEqual(splitWords(words.map(quoteWord).join('  ')), words)
    }),
  )
})

test('command lines are split with shell rules for quotes, backslashes and comments', () => {
  assert.deepEqual(splitWords(`publish t user123 "Hello EastGuard!"`), [
    'publish',
    't',
    'user123',
    'Hello EastGuard!',
  ])
  assert.deepEqual(splitWords(`a"b"'c' '' "x\\"y\\z" p\\ q`), ['abc', '', 'x"y\\z', 'p q'])
  assert.deepEqual(splitWords('  list-topics  # all of them'), ['list-topics'])
  assert.deepEqual(splitWords('a#b'), ['a#b'])
})

test('a command line with an unclosed quote is refused', () => {
  for (const line of [`publish t k "open`, `it's`, 'end\\']) {
    assert.throws(() => splitWords(line), UnfinishedQuote)
  }
})
