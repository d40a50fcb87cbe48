// Compares the output of scripts with transcript files. REWRITE_TRANSCRIPTS=1 regenerates them.

import assert from 'node:assert/strict'
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'

type Script = () => { readonly lines: readonly string[] } | { readonly text: string }

const rewrite = process.env['REWRITE_TRANSCRIPTS'] === '1'

const fileOf = (name: string): string => `${name.replaceAll(' ', '-')}.txt`

export function assertTranscript(path: string, text: string): void {
  if (rewrite) writeFileSync(path, text)
  assert.equal(text, readFileSync(path, 'utf8'), `${path}: REWRITE_TRANSCRIPTS=1 rewrites it`)
}

/** Declares a test for each script, and one that `dir` has no other transcripts. */
export function testTranscripts(
  subject: string,
  dir: string,
  scripts: Record<string, Script>,
): void {
  for (const [name, play] of Object.entries(scripts)) {
    test(`${subject} transcript: ${name}`, () => {
      const played = play()
      const text = 'text' in played ? played.text : `${played.lines.join('\n')}\n`
      assertTranscript(join(dir, fileOf(name)), text)
    })
  }
  test(`every ${subject} transcript has a script`, () => {
    const known = new Set(['README.md', ...Object.keys(scripts).map(fileOf)])
    const others = readdirSync(dir).filter((file) => !known.has(file))
    if (rewrite) for (const file of others) rmSync(join(dir, file))
    else assert.deepEqual(others, [])
  })
}
