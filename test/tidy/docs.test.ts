// Checks that generated pages are current, links resolve and every invariant is covered.
// `UPDATE_DOCS=1 npm test` regenerates the pages; review the diff afterwards.

import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { CONFIG_KEYS, camelKey, keySpec } from '../../src/app/config/key.ts'
import { configReference } from '../../src/app/config/reference.ts'
import { ERRORS, type ErrorKind } from '../../src/base/errors.ts'
import { ALLOWED } from '../system/clients/differential/allowed.ts'
import { alertsTable } from './alerts-reference.ts'
import { clientCommands, serverCommands } from './cli-reference.ts'
import { clientsTable, faultTable, withRecipes } from './clients-reference.ts'
import { effectiveConfigsTable, ineffectiveConfigsTable } from './kafka-configs-reference.ts'
import { limitsReference, nativeLimitsTables } from './limits-reference.ts'
import { metricsTables } from './metrics-reference.ts'
import { nativeProtocolTable, topicsTable } from './policy-reference.ts'
import { timeoutsReference } from './timeouts-reference.ts'

const PAGES: readonly string[] = [
  'README.md',
  'CONTRIBUTING.md',
  'CHANGELOG.md',
  'SECURITY.md',
  ...readdirSync('docs', { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md'))
    .map((name) => join('docs', name)),
]

function sameAsMade(path: string, made: string): void {
  if (process.env['UPDATE_DOCS'] === '1') writeFileSync(path, made)
  assert.equal(readFileSync(path, 'utf8'), made, `${path} is out of date: UPDATE_DOCS=1 npm test`)
}

/** Compares the tables that follow the page's "Made from" comments, in order. */
function hasTables(path: string, tables: string[]): void {
  const generated = /(?<=<!-- Made from .*\n\n)(\|.*\n)+/g
  const made = readFileSync(path, 'utf8').replace(generated, () => tables.shift() ?? '')
  assert.deepEqual(tables, [])
  sameAsMade(path, made)
}

test('the configuration page matches the key definitions', () => {
  sameAsMade('docs/reference/config.md', configReference())
})

test('the limits page matches the constants', () => {
  sameAsMade('docs/reference/limits.md', limitsReference())
})

test('the time-outs page matches the constants and the defaults', () => {
  sameAsMade('docs/reference/timeouts.md', timeoutsReference())
})

test("the native protocol's tables of limits match the constants", () => {
  const path = 'docs/reference/native-protocol.md'
  const tables = nativeLimitsTables()
  const generated = /(?<=<!-- Made from test\/tidy\/limits-reference\.ts .*\n\n)(\|.*\n)+/g
  const made = readFileSync(path, 'utf8').replace(generated, () => tables.shift() ?? '')
  assert.deepEqual(tables, [])
  sameAsMade(path, made)
})

test('every config key is read in src or documented as used by clustering', () => {
  const sources = readdirSync('src', { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts') && !/keys(\.ts$|\/)/.test(name))
    .map((name) => readFileSync(join('src', name), 'utf8'))
    .join('\n')
  const idle = CONFIG_KEYS.filter((key) => {
    if (keySpec(key).what.endsWith('Used by clustering.')) return false
    return !new RegExp(`\\bconfig\\.${camelKey(key)}\\b`).test(sources)
  })
  assert.deepEqual(idle, [])
})

test('every numeric config key documents the effect of raising and of lowering it', () => {
  const silent = CONFIG_KEYS.filter((key) => {
    const { kind, raising, lowering } = keySpec(key)
    const tunable = kind === 'integer' || kind === 'size' || kind === 'duration'
    return tunable && (raising === undefined || lowering === undefined)
  })
  assert.deepEqual(silent, [])
})

test('the errors page matches the error catalogue', () => {
  const rows = Object.entries(ERRORS as Record<string, ErrorKind>).map(
    ([code, { number, retriable, meaning, hint }]) =>
      `| \`${code}\` | ${number} | ${retriable ? 'yes' : 'no'} | ${meaning} | ${hint} |`,
  )
  sameAsMade(
    'docs/reference/errors.md',
    `# Errors

<!-- Made from src/base/errors.ts by test/tidy/docs.test.ts. -->

Every error has a stable code, a number (that of the native protocol), a message that says what happened and to what, and a hint. *Retriable* means that the
same request may succeed later; the SDK retries those by itself until its deadline. Numbers from 100 arise mainly in the client;
numbers from 120 end a broker's start or its life.

| code | number | retriable | meaning | what to do |
|---|---|---|---|---|
${rows.join('\n')}
`,
  )
})

test('the table of differences from Kafka is the list that the differential test allows', () => {
  const path = 'docs/reference/kafka-differences.md'
  const page = readFileSync(path, 'utf8')
  const generated = /(?<=<!-- Made from test\/system\/clients\/differential\/.*\n\n)(\|.*\n)+/
  assert.match(page, generated)
  const rows = ALLOWED.map(
    ({ subject, kafka, eastguard }) => `| ${subject} | ${kafka} | ${eastguard} |\n`,
  )
  sameAsMade(
    path,
    page.replace(
      generated,
      () => `| subject | Kafka | EastGuard |\n|---|---|---|\n${rows.join('')}`,
    ),
  )
})

test('error numbers are unique', () => {
  const numbers = Object.values(ERRORS as Record<string, ErrorKind>).map(({ number }) => number)
  assert.equal(new Set(numbers).size, numbers.length)
})

test('the tables of policy keys match the policy table', () => {
  for (const [path, table] of [
    ['docs/reference/topics.md', topicsTable()],
    ['docs/reference/native-protocol.md', nativeProtocolTable()],
  ] as const) {
    const page = readFileSync(path, 'utf8')
    const generated = /(?<=<!-- Made from src\/model\/topic\/policy\.ts .*\n\n)(\|.*\n)+/
    assert.match(page, generated)
    sameAsMade(
      path,
      page.replace(generated, () => table),
    )
  }
})

test("the tables of Kafka's topic configs match the listener's table", () => {
  hasTables('docs/reference/kafka-configs.md', [effectiveConfigsTable(), ineffectiveConfigsTable()])
})

test('the metrics page lists what a broker with every feature exports', async () => {
  hasTables('docs/reference/metrics.md', await metricsTables())
})

test("the alerts page matches the brokers' rules and those for Prometheus", () => {
  hasTables('docs/reference/alerts.md', [alertsTable()])
})

test('the command line page has the commands and flags of both programs', () => {
  const path = 'docs/reference/cli.md'
  const lists = [clientCommands(), serverCommands()]
  const generated = /(?<=<!-- Made from .*\n\n)[\s\S]+?(?=\n<!-- End )/g
  const made = readFileSync(path, 'utf8').replace(generated, () => lists.shift() ?? '')
  assert.deepEqual(lists, [])
  sameAsMade(path, made)
})

test('the client pages have the rows and the recipes of the client matrix', () => {
  const guide = 'docs/kafka/clients.md'
  sameAsMade(guide, withRecipes(readFileSync(guide, 'utf8')))
  const path = 'docs/reference/kafka-clients.md'
  const tables = [clientsTable(), faultTable('restart'), faultTable('kill')]
  const generated = /(?<=<!-- Made from .*\n\n)(\|.*\n)+/g
  const made = readFileSync(path, 'utf8').replace(generated, () => tables.shift() ?? '')
  assert.deepEqual(tables, [])
  sameAsMade(path, withRecipes(made))
})

test('every relative link in the docs points to an existing file and heading', () => {
  const broken: string[] = []
  const readmes = readdirSync('src', { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md'))
    .map((name) => join('src', name))
  for (const page of [...PAGES, ...readmes]) {
    const text = readFileSync(page, 'utf8').replace(/```[\s\S]*?```/g, '')
    for (const [, target = ''] of text.matchAll(/\]\(([^)\s]+)\)/g)) {
      if (/^[a-z]+:/.test(target)) continue
      const [path = '', anchor] = target.split('#')
      const file = path === '' ? page : join(dirname(page), path)
      if (!existsSync(file) || isPointer(file)) broken.push(`${page}: ${target}`)
      else if (anchor !== undefined && !anchorsOf(file).has(anchor)) {
        broken.push(`${page}: ${target} (no such heading)`)
      }
    }
  }
  assert.deepEqual(broken, [])
})

test('every page is in the index of the manual or of the internals', () => {
  const indexes = ['docs/README.md', 'docs/internals/README.md']
  const listed = indexes.flatMap((index) =>
    Array.from(readFileSync(index, 'utf8').matchAll(/\]\(([^)#]+)/g), ([, path = '']) =>
      join(dirname(index), path),
    ),
  )
  const unlisted = PAGES.filter((page) => !listed.includes(page) && !isPointer(page))
  assert.deepEqual(unlisted, ['README.md', 'docs/README.md'])
})

/** A pointer is one line that stands where a release expects a page. Nothing current links to it. */
function isPointer(page: string): boolean {
  return page.endsWith('.md') && /^See .*\n$/.test(readFileSync(page, 'utf8'))
}

function headingsOf(page: string): string[] {
  return readFileSync(page, 'utf8').match(/(?<=^#+ ).*/gm) ?? []
}

function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\w\- ]/g, '')
    .replaceAll(' ', '-')
}

function anchorsOf(page: string): Set<string> {
  return new Set(headingsOf(page).map(anchorOf))
}

test('every docs page and heading that a source or deployment file mentions exists', () => {
  const missing: string[] = []
  for (const folder of ['src', 'deploy']) {
    for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
      if (!/\.(tsx?|ya?ml|env)$/.test(name)) continue
      const path = join(folder, name)
      const links = readFileSync(path, 'utf8').matchAll(/\b(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g)
      for (const [link, page = '', anchor] of links) {
        if (
          !existsSync(page) ||
          isPointer(page) ||
          (anchor !== undefined && !anchorsOf(page).has(anchor))
        )
          missing.push(`${path}: ${link}`)
      }
    }
  }
  assert.deepEqual(missing, [])
})

/** The heading at which a reader of the link arrives, after following a pointer if there is one. */
function headingAt(link: string): string | undefined {
  const [page = '', anchor] = link.split('#')
  if (!isPointer(page)) {
    return headingsOf(page).find((heading) => anchor === undefined || anchorOf(heading) === anchor)
  }
  const start = anchor === undefined ? '' : `<a id="${anchor}">`
  const target = new RegExp(`${start}.*?\\]\\((.*?)\\)`).exec(readFileSync(page, 'utf8'))?.[1]
  return target === undefined ? undefined : headingAt(join(dirname(page), target))
}

// Installed brokers, clients, charts and alert rules keep showing these links. Add those of each
// release, and change a heading in the list only if its text keeps the subject.
test('the links in released hints, help texts and deployment files lead to the expected headings', () => {
  const released = JSON.parse(readFileSync('test/tidy/released-links.json', 'utf8')) as Record<
    string,
    string
  >
  for (const [link, heading] of Object.entries(released))
    assert.equal(headingAt(link), heading, link)
})

test('invariants are numbered consecutively, and the files listed for each cite it', () => {
  const page = readFileSync('docs/internals/invariants.md', 'utf8')
  const numbers = [...page.matchAll(/^(\d+)\. /gm)].map(([, n]) => Number(n))
  assert.deepEqual(
    numbers,
    numbers.map((_, i) => i + 1),
  )
  const held = new Map(
    [...page.matchAll(/^\| I(\d+) \| (.+) \|$/gm)].map(([, n, by = '']) => [Number(n), by]),
  )
  for (const n of numbers) {
    const by = held.get(n)
    assert.ok(by !== undefined, `invariant ${n} has no row`)
    const paths = [...by.matchAll(/`([^`]+)`/g)].map(([, path = '']) => path)
    if (paths.length === 0) assert.match(by, /^comes with \w+/, `invariant ${n}`)
    for (const path of paths) {
      assert.ok(statSync(path).isFile(), path)
      assert.ok(readFileSync(path, 'utf8').includes(`[I${n}]`), `${path} does not name [I${n}]`)
    }
  }
})

test('the layer table in the architecture page matches the enforced import rules', () => {
  const page = readFileSync('docs/internals/architecture.md', 'utf8')
  const enforced = readFileSync('test/tidy/layers.test.ts', 'utf8')
  for (const [, layer = '', imports = ''] of enforced.matchAll(/^ {2}'?([\w.]+)'?: \[(.*)\],$/gm)) {
    const row = page
      .split('\n')
      .find(
        (line) =>
          line.startsWith('|') && new RegExp(`\`${layer}/?\``).test(line.split('|')[1] ?? ''),
      )
    assert.ok(row !== undefined, `${layer} has no row`)
    const written = row.split('|').at(-2) ?? ''
    if (written.includes('all but')) continue
    const names = [...imports.matchAll(/'([\w.]+)'/g)].map(([, name]) => name)
    const said = written
      .replace(/\(.*?\)/g, '')
      .split(',')
      .map((name) => name.trim())
      .filter((name) => name !== 'nothing')
    assert.deepEqual(said, names, `row of ${layer}`)
  }
})
