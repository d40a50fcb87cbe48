// history: what a long history of single records costs. See docs/internals/performance.md.

import { Command, Option } from 'commander'
import { size, wholeNumber } from '../../src/cli/commands/arguments.ts'
import { Histories, type HistoryOptions, type Row } from '../history/history.ts'
import { maintenance } from '../history/maintenance.ts'
import { drain, reboot, replace, replaceUnderLoad } from '../history/membership.ts'
import { replay, replayUnderLoad } from '../history/replay.ts'
import { cleanStart, killWithManyRanges } from '../history/start.ts'
import { print, printProgress, type Result } from '../report.ts'

/** Consecutive rows with the same number of brokers share a history. */
const ROWS: Readonly<Record<string, Row>> = {
  replay,
  start: cleanStart,
  ranges: killWithManyRanges,
  maintenance,
  'replay-load': replayUnderLoad,
  replace,
  'replace-load': replaceUnderLoad,
  drain,
  reboot,
}
const DEFAULT_SIZES = [1e9, 10e9]
const SIZE_MIN = 1e6

interface Options extends HistoryOptions {
  readonly sizes: readonly number[]
  readonly rows: readonly string[]
  readonly json?: true
}

export async function history(args: readonly string[]): Promise<void> {
  const options = parse(args)
  const results: Result[] = []
  for (const bytes of options.sizes) {
    await using histories = new Histories(bytes, options)
    for (const [name, row] of Object.entries(ROWS)) {
      if (!options.rows.includes(name)) continue
      for (const figure of await row(histories)) {
        const title = `${bytes / 1e9} GB, ${name}: ${figure.case}`
        const result = { name: 'history', ...figure, case: title }
        results.push(result)
        if (options.json) print([result], true)
        else printProgress(result)
      }
    }
  }
  if (!options.json) print(results, false)
}

function parse(args: readonly string[]): Options {
  const names = Object.keys(ROWS)
  const command = new Command('bench history')
    .addOption(
      new Option('--sizes <list>', 'the sizes of the history, separated by commas')
        .argParser((text) => text.split(',').map(size))
        .default(DEFAULT_SIZES, '1GB,10GB'),
    )
    .addOption(
      new Option('--rows <list>', 'what to measure, separated by commas')
        .argParser((text) => text.split(','))
        .default(names, names.join()),
    )
    .option('--warmup <seconds>', "the services' load before the baseline", wholeNumber(0), 20)
    .option('--away <seconds>', 'how long a reboot takes', wholeNumber(1), 100)
    .option('--dir <path>', 'a directory on the disk to measure', '.')
    .option('--profile <dir>', 'write a CPU profile per row and broker')
    .option('--json', 'one JSON object per result')
  const options = command.parse(args, { from: 'user' }).opts<Options>()
  if (options.sizes.some((bytes) => bytes < SIZE_MIN)) command.error('--sizes takes 1MB or more')
  if (options.rows.some((row) => !names.includes(row)))
    command.error(`--rows takes ${names.join(', ')}`)
  return options
}
