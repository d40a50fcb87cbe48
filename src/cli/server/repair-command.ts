// `eastguard repair`: reports data loss in a data directory and, with --accept-loss, repairs it.

import { existsSync } from 'node:fs'
import { join, relative } from 'node:path'
import type { Command } from 'commander'
import {
  abandonCore,
  listedCores,
  type RepairReport,
  type ReportedLoss,
  repairLocal,
} from '../../app/offline/repair.ts'
import { EastGuardError } from '../../base/errors.ts'
import { GENERATION_BASE } from '../../model/segment/key.ts'
import { UsageError } from '../failure.ts'
import type { Cell, Json, Output } from '../output.ts'
import { configFromFlags } from './config-flags.ts'

type Env = Readonly<Record<string, string | undefined>>

type RepairFlags = Readonly<{
  config?: string
  acceptLoss?: boolean
  withoutWal?: boolean
  withoutCore?: string
}>
type Config = Parameters<typeof repairLocal>[0]

/** Partitions named in the table; --json has all. */
const PARTITIONS_SHOWN = 8

export function addRepairCommand(program: Command, output: () => Output, env: Env): void {
  program
    .command('repair')
    .description('report damage in a data directory; with --accept-loss, repair it')
    .argument('[data_dir]', 'default: the configured data_dir')
    .option('-c, --config <path>', 'configuration file (eastguard.yaml in the working directory)')
    .option('--wal-dir <path>', 'default: the configured wal_dir')
    .option('--without-wal', 'for a lone broker whose write-ahead log is lost')
    .option(
      '--without-core <n>',
      'give up a further core whose directory is lost or cannot be repaired',
    )
    .option('--accept-loss', 'discard the damaged data so that the broker can serve the rest')
    .action(async (dataDir: string | undefined, options: RepairFlags) => {
      const flags = dataDir === undefined ? options : { ...options, dataDir }
      const { config } = configFromFlags(flags, env)
      await (options.withoutCore === undefined ? repair : abandon)(output(), config, options)
    })
}

async function abandon(out: Output, config: Config, flags: RepairFlags): Promise<void> {
  const core = Number(flags.withoutCore)
  const listed = (await listedCores(config)).map((each) => each + 1)
  if (!listed.includes(core)) {
    const has = listed.length === 0 ? 'none' : listed.join(', ')
    throw new UsageError(`--without-core needs a further core, and ${config.dataDir} has ${has}`)
  }
  if (flags.acceptLoss !== true) {
    const message = `core ${core} would be given up with all that only it holds, and nothing was changed`
    throw new EastGuardError('DAMAGED', message, { hint: 'run again with --accept-loss' })
  }
  const directory = await abandonCore(config, core - 1)
  if (out.json) await out.document({ data_dir: config.dataDir, core, directory, repaired: true })
  else {
    const left = existsSync(join(config.dataDir, directory))
    await out.line(`core ${core} is given up${left ? `; its files are in ${directory}` : ''}`)
    await out.line(
      "start the server, find the dead core in 'eg-cli describe-cluster', and run 'eg-cli decommission-broker <its number> --core-only'",
    )
    await out.line(
      "a lone server has lost that core's records and metadata shards: restore its backup instead, or see docs/operate/disaster.md#recover-from-a-lost-majority",
    )
  }
}

/** `report` with that of one more core, whose directory is `dir`. */
function merged(report: RepairReport, more: RepairReport, dir: string): RepairReport {
  const at = (file: string): string => (dir === '' ? file : join(dir, file))
  return {
    losses: [...report.losses, ...more.losses.map((loss) => ({ ...loss, file: at(loss.file) }))],
    whole: [...report.whole, ...more.whole.map(at)],
    derived: [...report.derived, ...more.derived.map(at)],
  }
}

async function repair(
  out: Output,
  config: Config,
  { acceptLoss = false, withoutWal = false }: RepairFlags,
): Promise<void> {
  let report: RepairReport = { losses: [], whole: [], derived: [] }
  const repaired = await repairLocal(
    config,
    async (found, dataDir) => {
      report = merged(report, found, relative(config.dataDir, dataDir))
      if (!out.json) await show(out, dataDir, found, withoutWal)
      return acceptLoss && (withoutWal || found.losses.length > 0 || found.whole.length > 0)
    },
    withoutWal,
  )
  if (out.json) await out.document(documentOf(config.dataDir, report, repaired))
  if (repaired) {
    if (!out.json) await out.line('repaired: start the broker to serve the remaining data')
    return
  }
  const losses = report.losses.length
  const whole = report.whole.length
  if (losses === 0 && whole === 0 && !withoutWal) return
  const intact = withoutWal
    ? 'the write-ahead log is lost'
    : `nothing is lost, but ${whole} segments need repair`
  const what = losses === 0 ? intact : lossesOf(losses)
  throw new EastGuardError('DAMAGED', `${what}, and nothing was changed`, {
    hint: 'back up the directory, then run again with --accept-loss to discard the damaged data',
    detail: { losses, whole },
  })
}

function lossesOf(count: number): string {
  return count === 1 ? 'there is 1 loss to accept' : `there are ${count} losses to accept`
}

async function show(
  out: Output,
  dataDir: string,
  report: RepairReport,
  withoutWal: boolean,
): Promise<void> {
  const { losses, whole, derived } = report
  if (losses.length === 0) {
    const lost = withoutWal ? 'any records that were only in the write-ahead log are' : 'nothing is'
    await out.line(`${dataDir}: ${lost} lost`)
  } else {
    const isCertain = losses.some(({ entries }) => entries !== undefined)
    await out.line(`${dataDir}: the following data ${isCertain ? 'is' : 'may be'} lost`)
    await out.table(
      ['topic', 'range', 'segment', 'byte', 'entries', 'partition: offsets', 'records'],
      losses.map(rowOf),
    )
    for (const { file, position, fault } of losses) {
      await out.line(`${file}${position === undefined ? '' : `, byte ${position}`}: ${fault}`)
    }
    const total = losses.reduce((sum, loss) => sum + loss.records, 0)
    const records = losses.some(isCompacted) ? `at most ${total}` : total
    const unknown = losses.filter(({ entries }) => entries === undefined).length
    if (unknown === 0) await out.line(`${records} records in all`)
    else if (total > 0) await out.line(`${records} records in all, plus losses of unknown size (?)`)
    else await out.line('the number of lost records (?) is unknown')
    if (unknown > 0) {
      await out.line(
        'after --accept-loss, the offsets of each ? continue after a gap, at which SDK consumers fail with RECORDS_LOST unless they set onUnreadable',
      )
    }
  }
  if (whole.length > 0) {
    await out.line(
      'damaged or marked as damaged, with all entries intact: --accept-loss repairs these files',
    )
    for (const file of whole) await out.line(`  ${file}`)
  }
  if (derived.length > 0) {
    await out.line('invalid files that the broker rebuilds or deletes without data loss:')
    for (const file of derived) await out.line(`  ${file}`)
  }
}

/** The lost offsets of a compacted segment include records that compaction had removed. */
function isCompacted({ segment = 0 }: ReportedLoss): boolean {
  return segment >= GENERATION_BASE
}

function rowOf(loss: ReportedLoss): readonly Cell[] {
  const { topic, range, segment, position, entries, offsets } = loss
  const records = isCompacted(loss) ? `at most ${loss.records}` : loss.records
  const some = offsets.slice(0, PARTITIONS_SHOWN).map(({ partition, first, last }) => {
    return `${partition}: ${first === last ? first : `${first}-${last}`}`
  })
  if (offsets.length > some.length) some.push(`and ${offsets.length - some.length} partitions more`)
  return [
    topic ?? '?',
    range ?? '?',
    segment ?? '?',
    position ?? '-',
    entries === undefined ? '?' : `${entries.first}-${entries.last}`,
    some.length === 0 ? '?' : some,
    entries === undefined ? '?' : records,
  ]
}

function documentOf(dataDir: string, report: RepairReport, repaired: boolean): Json {
  return {
    data_dir: dataDir,
    losses: report.losses.map(
      ({ topic, topicId, range, segment, file, position, fault, entries, offsets, records }) => ({
        topic: topic ?? null,
        topic_id: topicId ?? null,
        range: range ?? null,
        segment: segment ?? null,
        file,
        position: position ?? null,
        fault,
        first_entry: entries?.first ?? null,
        last_entry: entries?.last ?? null,
        offsets: offsets.map(({ partition, first, last }) => ({
          partition,
          first_offset: first,
          last_offset: last,
        })),
        records,
      }),
    ),
    whole: [...report.whole],
    derived: [...report.derived],
    repaired,
  }
}
