// npm test: two queues at once, so that no processor is idle and no real broker waits long for one.
//
//   seeds   [sim/cluster sim/replication ...]                       workers on all processors, at a low priority
//   others  torture/replicated  docs/cluster ... [broker/...] ...   as many files at a time as processors, the longest first
//
// Files in brackets share a process. Small ones, since to start one and load a broker's code takes longer than most of them do;
// the seeds, since their workers take twice as long for a run until all code is compiled.

import { readdirSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join, relative, sep } from 'node:path'
import { run } from 'node:test'
import { spec, type TestEvent } from 'node:test/reporters'

const ROOT = import.meta.dirname
const HANGS_MS = 1_800_000

/** Whole brokers in simulated worlds, seed after seed. */
const SEEDS = ['cluster', 'membership', 'replication', 'storage'].map(
  (name) => `sim/${name}.test.js`,
)

/** What takes more than 40 s, or nearly. Begun last, one of these would run on alone. */
const LONGEST = [
  'torture/replicated/replicated',
  'cluster/local',
  'docs/cluster',
  'cluster/partition',
  'torture/metadata/metadata',
  'cluster/replication',
].map((name) => `${name}.test.js`)

/** Folders of small files that compute, and neither start processes nor change anything for the whole one. */
const SMALL = [
  'base',
  'broker',
  'client',
  'core',
  'doors',
  'io',
  'model',
  'ports',
  'server',
  'sim',
  'storage',
  'wire',
]
const TOGETHER = 12

/** What each run of a queue says at its end: `tests 24`. */
const TOTAL = /^(\w+) ([\d.]+)$/

const report = new spec()
const totals = new Map<string, number>()

async function runAll(files: readonly string[], concurrency: number): Promise<void> {
  const paths = files.map((file) => join(ROOT, file))
  // The report takes one test after another: what belongs to one is told at its end, in one go.
  let untold: TestEvent[] = []
  for await (const event of run({ files: paths, concurrency, timeout: HANGS_MS })) {
    const total = event.type === 'test:diagnostic' && event.data.file === undefined
    const [, name, number] = (total && TOTAL.exec(event.data.message)) || []
    if (name === undefined) untold.push(event)
    else if (name !== 'duration_ms') totals.set(name, (totals.get(name) ?? 0) + Number(number))
    if (event.type !== 'test:pass' && event.type !== 'test:fail') continue
    if (event.type === 'test:fail' && !event.data.todo) process.exitCode = 1
    if (event.data.nesting > 0) continue
    for (const each of untold) report.write(each)
    untold = []
  }
  for (const each of untold) report.write(each)
}

const found = (readdirSync(ROOT, { recursive: true }) as string[])
  .filter((file) => file.endsWith('.test.js'))
  .sort()
const missing = [...SEEDS, ...LONGEST].filter((file) => !found.includes(file))
if (missing.length > 0)
  throw new Error(`${missing.join()} is not in ${relative('.', ROOT)}: mend SEEDS or LONGEST`)

/** One file for several: it runs them one after another. */
function together(some: readonly string[], number: number): string {
  const file = `together-${number}.js`
  const list = `together-${number}.list.js`
  const imports = some.map((one) => `import './${one.replaceAll(sep, '/')}'\n`)
  writeFileSync(join(ROOT, list), imports.join(''))
  const lines = [
    "import { tuneForSimulations } from './support/engine.js'",
    "import { untracked } from './support/untracked.js'",
    'tuneForSimulations()',
    `await untracked(() => import('./${list}'))`,
  ]
  writeFileSync(join(ROOT, file), lines.join('\n'))
  return file
}

const rest = found.filter((file) => !(SEEDS.includes(file) || LONGEST.includes(file)))
const isSmall = (file: string): boolean => SMALL.includes(file.split(sep)[0] ?? '')
const small = rest.filter(isSmall)
const groups: string[] = []
for (let i = 0; i < small.length; i += TOGETHER) {
  groups.push(together(small.slice(i, i + TOGETHER), groups.length + 1))
}

// No test speaks TLS, and with this each of some hundred processes would begin by reading all certificates.
delete process.env['NODE_EXTRA_CA_CERTS']
report.pipe(process.stdout)
await Promise.all([
  runAll([together(SEEDS, 0)], 1),
  runAll([...LONGEST, ...rest.filter((file) => !isSmall(file)), ...groups], availableParallelism()),
])
for (const [name, number] of totals) {
  report.write({ type: 'test:diagnostic', data: { nesting: 0, message: `${name} ${number}` } })
}
report.end()
