// figures: every figure of docs/performance.md, as the median of three rounds.

import { execFileSync } from 'node:child_process'
import { cpus } from 'node:os'
import { fileURLToPath } from 'node:url'
import Table from 'cli-table3'
import { Command, Option } from 'commander'
import { messageOf } from '../../src/base/errors.ts'
import { summary } from '../report.ts'

const ROUNDS = 3
const PEERS = 'peers --brokers 1 --rounds 1 --warmup 0.5'

/** The benchmarks of a section take turns in each round, so that a slow minute affects them alike. */
const SECTIONS: Readonly<Record<string, readonly string[]>> = {
  kafka: [
    `${PEERS} --systems eastguard:go,kafka:go --workloads services,requests,lz4,replay`,
    `${PEERS} --systems kafka:go-sync --workloads services,requests`,
  ],
  faults: [
    'failover',
    'failover --topics 1000 --events kill --seconds 5',
    'events --events restart',
  ],
  'slow-disk': ['events --events slow-disk'],
  jobs: ['jobs'],
  deduplication: ['deduplication'],
}

/** These run their three rounds themselves. */
const REPORT_MEDIANS: ReadonlySet<string> = new Set(['jobs', 'deduplication'])

type Line = Readonly<Record<string, string | number>>

export function figures(args: readonly string[]): void {
  const names = Object.keys(SECTIONS)
  const { sections, dir } = new Command('bench figures')
    .description('Measures the figures of docs/performance.md. It needs a quiet machine.')
    .addOption(new Option('--sections <name...>', 'what to measure').choices(names).default(names))
    .option('--dir <path>', 'a directory on the disk to measure', '.')
    .parse(args, { from: 'user' })
    .opts<{ sections: readonly string[]; dir: string }>()
  process.stdout.write(`${cpus().length} CPUs of ${cpus()[0]?.model}, Node.js ${process.version}\n`)
  for (const section of sections) {
    try {
      process.stdout.write(`${tableOf(section, measure(section, dir))}\n`)
    } catch (error) {
      process.stderr.write(`the section ${section} has no figures: ${messageOf(error)}\n`)
      process.exitCode = 1
    }
  }
}

function measure(section: string, dir: string): readonly Line[][] {
  const main = fileURLToPath(new URL('../main.js', import.meta.url))
  return Array.from({ length: REPORT_MEDIANS.has(section) ? 1 : ROUNDS }, (_, round) =>
    (SECTIONS[section] ?? []).flatMap((command) => {
      process.stderr.write(`run ${round + 1}: bench ${command}\n`)
      const args = [main, ...command.split(' '), '--dir', dir, '--json']
      const output = execFileSync(process.execPath, args, {
        encoding: 'utf8',
        stdio: ['ignore', 'pipe', 'inherit'],
      })
      process.stderr.write(output)
      return output
        .split('\n')
        .flatMap((line) => (line.startsWith('{') ? [JSON.parse(line) as Line] : []))
    }),
  )
}

/** Results are matched by their position, because some have measured values in their names. */
function tableOf(section: string, rounds: readonly Line[][]): string {
  const [first = []] = rounds
  if (rounds.some(({ length }) => length !== first.length))
    throw new Error('its rounds gave different numbers of results')
  const head = [section, 'measure', 'median (min-max)']
  const table = new Table({ head, style: { head: [], border: [], compact: true } })
  for (const [index, { unit, nodes: _nodes, round: _round, ...line }] of first.entries()) {
    const label = Object.values(line)
      .filter((value) => typeof value === 'string')
      .join(', ')
    for (const [field, value] of Object.entries(line)) {
      if (typeof value !== 'number') continue
      const values = rounds.map((lines) => Number(lines[index]?.[field]))
      table.push([label, field === 'value' ? unit : field, summary(values)])
    }
  }
  return table.toString()
}
