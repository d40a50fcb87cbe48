// npm test: test files in processes of their own, in two queues at once. Small ones share a process: to start one and load a
// broker's code takes longer than most of them do. So do the simulations of whole brokers, which are the most work by far: their
// workers take twice as long for a run until all code is compiled.
//
//   computing   [sim/cluster sim/replication ...] on all processors, then as many files at a time   [broker/...] [wire/...] ...
//   waiting     half as many, one at least                   torture/replicated   cluster/local   docs/cluster ...
//
// Most tests compute from beginning to end. Others start real brokers, kill them and wait for others to notice, and leave
// processors idle meanwhile. In a single queue, and in the order of their names, waiting ones would run beside waiting ones, and
// simulations beside simulations. WAITING has as many of them as take as long, one after another, as all the rest.

import { readdirSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join, relative, sep } from 'node:path'
import { run } from 'node:test'
import { spec, type TestEvent } from 'node:test/reporters'

const ROOT = import.meta.dirname
const HANGS_MS = 1_800_000

const WAITING = ['cluster/local', 'cluster/partition', 'docs/', 'torture/replicated/replicated']

/** Whole brokers in simulated worlds. */
const SIMULATED = `sim${sep}`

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
const missing = LONGEST.filter((file) => !found.includes(file))
if (missing.length > 0)
  throw new Error(`${missing.join()} is not in ${relative('.', ROOT)}: mend LONGEST`)

/** One file for several: it runs them one after another. */
function together(some: readonly string[], number: number): string {
  const file = `together-${number}.js`
  const list = `together-${number}.list.js`
  const imports = some.map((one) => `import './${one.replaceAll(sep, '/')}'\n`)
  writeFileSync(join(ROOT, list), imports.join(''))
  writeFileSync(
    join(ROOT, file),
    `import { untracked } from './support/untracked.js'\nawait untracked(() => import('./${list}'))\n`,
  )
  return file
}

const isSimulated = (file: string): boolean => file.startsWith(SIMULATED)
const simulated = together(found.filter(isSimulated), 0)
const isSmall = (file: string): boolean => SMALL.includes(file.split(sep)[0] ?? '')
const small = found.filter(isSmall)
const groups: string[] = []
for (let i = 0; i < small.length; i += TOGETHER) {
  groups.push(together(small.slice(i, i + TOGETHER), groups.length + 1))
}
const files = [
  ...LONGEST,
  ...found.filter((file) => !(LONGEST.includes(file) || isSimulated(file) || isSmall(file))),
  ...groups,
]
const waits = (file: string): boolean => WAITING.some((folder) => file.startsWith(folder))

report.pipe(process.stdout)
const processors = availableParallelism()
const computing = async (): Promise<void> => {
  await runAll([simulated], 1)
  // By now hardly any waiting ones are left beside them, and some of these wait, too.
  await runAll(
    files.filter((file) => !waits(file)),
    processors + 1,
  )
}
await Promise.all([
  computing(),
  runAll(files.filter(waits), Math.max(1, Math.floor(processors / 2))),
])
for (const [name, number] of totals) {
  report.write({ type: 'test:diagnostic', data: { nesting: 0, message: `${name} ${number}` } })
}
report.end()
