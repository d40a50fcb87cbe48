// Runs the manual's code blocks in the order in which a reader meets them.

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { resolve } from 'node:path'
import { type TestContext, test } from 'node:test'
import { transformSync } from 'esbuild'
import * as sdk from '../../../src/index.ts'
import { type Block, blocksOf, outputOf } from './blocks.ts'
import { assertPrinted } from './shown-output.ts'
import { SPECIAL_CASES, type SpecialCase } from './special-cases.ts'
import { Terminal } from './terminal.ts'

/** Output, diagrams and the settings of other programs. */
const NOT_COMMANDS = ['', 'text', 'json', 'mermaid', 'properties']
const OPTIONAL_TOOLS = /\b(curl|openssl|kcat|python3|kafka-[\w-]+\.sh) /g
const TYPE_CHECK = `node ${resolve('node_modules/typescript/bin/tsc')} --noEmit --strict --skipLibCheck --ignoreConfig --module nodenext --target es2023`

export function matches({ page, containing }: SpecialCase, block: Block): boolean {
  return page === block.page && block.text.includes(containing)
}

export function specialCaseOf(block: Block): SpecialCase | undefined {
  return SPECIAL_CASES.find((each) => matches(each, block))
}

/** Adds what the SDK's page says that other examples leave out. */
function wholeProgram(text: string): string {
  const imports = text.includes("from 'eastguard'")
    ? ''
    : `import { ${Object.keys(sdk).join(', ')} } from 'eastguard'\n`
  if (text.includes('const client')) return imports + text
  return `${imports}const client = new EastGuard({ seeds: ['127.0.0.1:2921'] })\n${text}await client.close()\n`
}

/** Returns the shell commands for a block, after saving any files that they need. */
function scriptOf(
  terminal: Terminal,
  { page, line, language }: Block,
  text: string,
  reader?: string,
): string {
  const name = `${page.replace(/\W/g, '-')}-${line}`
  switch (language) {
    case 'sh':
    case 'bash':
      return text
    case 'console':
      return `${/^\$ (.*)/.exec(text)?.[1]} <<'END'\n${text.replace(/^\$ .*\n|^eastguard> /gm, '')}END`
    case 'python':
      return `python3 - <<'END'\n${text}END`
    case 'yaml':
      terminal.write(`${name}.yaml`, text)
      return reader === undefined
        ? `eastguard config check --config ${name}.yaml`
        : `EASTGUARD_PROFILES_FILE=${name}.yaml ${reader}`
    case 'ts':
    case 'js':
      if (language === 'ts') terminal.write(`${name}.mts`, wholeProgram(text))
      terminal.write(`${name}.mjs`, transformSync(wholeProgram(text), { loader: language }).code)
      return `node ${name}.mjs`
    default:
      return assert.fail(`there is no way to run a block of the language ${language}`)
  }
}

async function runBlock(t: TestContext, terminal: Terminal, block: Block): Promise<void> {
  const special = specialCaseOf(block)
  const { skip, before = '', edits = [], until, prints = /^/ } = special ?? {}
  if (skip !== undefined) return t.diagnostic(`not run here: ${skip}`)
  const text = edits.reduce((edited, [from, to]) => edited.replace(from, to), block.text)
  const script = special?.command ?? scriptOf(terminal, block, text, special?.reader)
  const missingTool = script
    .match(OPTIONAL_TOOLS)
    ?.find((tool) => spawnSync('sh', ['-c', `command -v ${tool}`]).status !== 0)
  if (missingTool !== undefined) return t.skip(`${missingTool}is not on the PATH`)
  if (special?.stopsServers === true) await terminal.stopServers()
  await terminal.run(before)
  const succeeds = (command: string) => () =>
    terminal.run(command).then(
      () => true,
      () => false,
    )
  const printed = await terminal.run(script, typeof until === 'string' ? succeeds(until) : until)
  assert.match(printed, prints)
  assertPrinted(outputOf(block), printed)
}

export function testPages(title: string, pages: readonly string[], before = ''): void {
  test(`the code blocks run in order in ${title}`, async (t) => {
    const terminal = await Terminal.open()
    t.after(() => terminal.close())
    await terminal.run(before)
    const blocks = pages
      .flatMap(blocksOf)
      .filter(
        (block) =>
          !NOT_COMMANDS.includes(block.language) || specialCaseOf(block)?.command !== undefined,
      )
    for (const block of blocks)
      await t.test(`${block.page}:${block.line}`, (each) => runBlock(each, terminal, block))
    if (blocks.some(({ language }) => language === 'ts')) await terminal.run(`${TYPE_CHECK} *.mts`)
  })
}
