// The produce command: writes the records that input/ reads, and says where to resume after a failure.

import { createReadStream, fstatSync, openSync, statSync } from 'node:fs'
import { Socket } from 'node:net'
import type { Readable } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import { type Command, Option } from 'commander'
import { CODECS, type Codec } from '../../base/compression/codecs.ts'
import { EastGuardError } from '../../base/errors.ts'
import { WAITING_WHILE_SERVED } from '../../client/producer/settings.ts'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'
import { ACKS } from '../../model/topic/policy.ts'
import type { CommandContext } from '../context.ts'
import { interrupted, throwIfInterrupted, UsageError, withContext } from '../failure.ts'
import { recordReader } from '../input/record-reader.ts'
import { withScheduleIds } from '../input/schedule-ids.ts'
import type { Header, InputRecord, PositionUnit } from '../input/types.ts'
import { type Output, plural } from '../output.ts'
import { producerAcks } from './acks.ts'
import { headerOption, wholeNumber } from './arguments.ts'
import { Feeder } from './produce-feeder.ts'
import { type OutgoingRecord, refusalCheck } from './produce-refusals.ts'
import { addScheduleOptions, type ScheduleFlags, scheduling } from './produce-schedule.ts'

interface ProduceOptions extends ScheduleFlags {
  readonly header?: readonly Header[]
  readonly repartition?: true
  readonly partition?: number
  readonly codec: Codec
}

export function addProduceCommand(program: Command, context: () => CommandContext): void {
  const command = program
    .command('produce')
    .description('write lines, JSON or CSV from standard input or a file')
    .argument('<topic>')
    .option(
      '--key-field <N>',
      'the key is the N-th field, from 1; with --csv or --values, also a name',
    )
    .option('--id-field <name>', 'with --jsonl or --csv: store one record per value of this field')
    .option('--literal-ids', 'with an id field: accept ids such as NULL, #N/A and 1.2E17')
    .option('--delimiter <C>', "field separator (default: a tab; with --csv, the header's)")
    .option('--tombstone', 'write null values; the key is the whole line, or its --key-field')
    .addOption(
      new Option('-K, --key-separator <S>', 'lines are key, separator, value').conflicts(
        'keyField',
      ),
    )
    .addOption(
      new Option(
        '--jsonl',
        'records as consume --json prints them, by line or in an array',
      ).conflicts(['keySeparator', 'tombstone']),
    )
    .option('--values', 'with --jsonl: each line or element is a value, not a record')
    .addOption(
      new Option('--csv', 'CSV with a header; each row is stored as a JSON object').conflicts([
        'keySeparator',
        'jsonl',
      ]),
    )
    .option('--repartition', "with --jsonl: ignore the records' partitions")
    .addOption(
      new Option(
        '--keep-partitions',
        "with --jsonl: keep an export's partitions even if its keys belong in others",
      ).conflicts(['repartition', 'partition']),
    )
    .addOption(headerOption())
    .option('--file <path>', 'read this file instead of standard input')
    .option(
      '--start-at <N>',
      'skip the input before line N, or element N of a JSON array',
      wholeNumber(1),
    )
    .option('-p, --partition <P>', 'write to this partition', wholeNumber(0))
    .addOption(new Option('--codec <codec>', 'compression').choices(CODECS).default('none'))
    .addOption(new Option('--acks <acks>', "default: the topic's").choices(ACKS))
    .addHelpText(
      'after',
      `
By default the value is the line without its newline, byte for byte. With --key-field,
blank lines are skipped, and any other line without that field stops the command.
When it fails, it says how many records were stored, and how to resume with --start-at.`,
    )
    .action(async (topic: string, options: ProduceOptions) => {
      await produce(context(), topic, options)
    })
  addScheduleOptions(command)
}

async function produce(
  context: CommandContext,
  topic: string,
  options: ProduceOptions,
): Promise<void> {
  const { out, client, signal, call } = context
  const later = scheduling(topic, options)
  const read = withScheduleIds(recordReader(options, out), options)
  const hasIds = options.idField !== undefined
  const acks = producerAcks(later ? 'all' : options.acks, hasIds)
  if (hasIds && options.codec !== 'none')
    out.warn('--codec has no effect, because records with ids are stored uncompressed')
  const file = options.file === '-' ? undefined : options.file
  using source = openInput(context, file)
  // Fail fast on an unreachable cluster or unknown topic; the producer would keep retrying.
  const { policy } = await client.admin().describeTopic(topic, call)
  const partitions = keepsPartitions(options) ? policy.partitions : Infinity
  const producer = client.producer({
    codec: options.codec,
    maxBatchBytes: BATCH_BYTES_MAX,
    ...acks,
    // A quota that is lowered can hold up the records in flight for longer than the time-out.
    ...WAITING_WHILE_SERVED,
  })
  const totalBytes = inputBytes(file)
  const progress = out.progress(totalBytes, totalBytes > 0 ? 'bytes' : 'records')
  const feeder = new Feeder(producer, refusalCheck(topic, policy, options.codec), signal)
  const onInterrupt = (): void => {
    const { storedBefore } = feeder
    if (storedBefore !== undefined)
      out.note(
        `waiting for the records in flight; to stop now, press Ctrl-C again, and resume with --start-at ${storedBefore}, which may repeat some`,
      )
  }
  signal.addEventListener('abort', onInterrupt)
  let unit: PositionUnit = 'line'
  let next = 1
  let bytes = 0
  const started = performance.now()
  try {
    for await (const chunk of read(source.input, partitions)) {
      const records = chunk.records.map((record) => {
        const outgoing = outgoingOf(topic, record, options)
        return later?.toLog(outgoing, record.scheduleId) ?? outgoing
      })
      bytes += chunk.bytes
      unit = chunk.unit
      next = chunk.next
      await feeder.send(records, chunk.positions)
      progress.update(
        totalBytes > 0 ? bytes : feeder.stored + feeder.duplicates,
        `${plural(feeder.stored, 'record')} stored${skipped(feeder)}`,
      )
    }
    await feeder.settled()
    warnIfPastEnd(out, options, unit, next - 1)
  } catch (error) {
    await Promise.allSettled([producer.close(), feeder.settled()])
    out.note(`${plural(feeder.stored, 'record')} stored before the failure${skipped(feeder)}`)
    throw resumable(signal.aborted ? interrupted() : error, feeder, unit, next, options)
  } finally {
    signal.removeEventListener('abort', onInterrupt)
    progress.stop()
    await producer.close()
  }
  const seconds = (performance.now() - started) / 1000
  const { stored: records, duplicates } = feeder
  if (out.json)
    await out.document({ topic, records, bytes, seconds, ...(hasIds && { duplicates }) })
  else {
    const due = later ? `; due ${later.when}` : ''
    out.note(
      `${plural(records, 'record')} stored in ${seconds.toFixed(1)} s${skipped(feeder)}${due}`,
    )
  }
}

function keepsPartitions({ partition, repartition }: ProduceOptions): boolean {
  return partition === undefined && repartition !== true
}

function outgoingOf(topic: string, record: InputRecord, options: ProduceOptions): OutgoingRecord {
  return {
    topic,
    key: record.key,
    value: options.tombstone ? null : record.value,
    headers: record.headers?.concat(options.header ?? []) ?? options.header,
    timestamp: record.timestamp,
    deduplicationId: record.deduplicationId,
    partition: keepsPartitions(options) ? record.partition : options.partition,
  }
}

function warnIfPastEnd(
  out: Output,
  { startAt = 1 }: ProduceOptions,
  unit: PositionUnit,
  last: number,
): void {
  if (startAt === 1 || startAt <= last) return
  const end = last === 0 ? 'is empty' : `ends at ${unit} ${last}`
  out.warn(`--start-at ${startAt} is past the end of the input, which ${end}`)
}

function skipped({ duplicates }: Feeder): string {
  return duplicates === 0 ? '' : `, ${plural(duplicates, 'duplicate')} skipped`
}

/** Adds where to resume to the earliest failure. The input before `next` was given to the feeder. */
function resumable(
  thrown: unknown,
  { stored, duplicates, failure, lastMaybeStored }: Feeder,
  unit: PositionUnit,
  next: number,
  { startAt = 1, idField }: ProduceOptions,
): unknown {
  const position = failure?.position ?? next
  const resumeAt = lastMaybeStored === 0 ? startAt : position
  const resumeMayRepeat = lastMaybeStored >= resumeAt
  const resume = `repeat the command on the same input with --start-at ${resumeAt}`
  const prefix = `everything before ${unit} ${resumeAt} is stored`
  let advice = `${prefix}, and nothing from there on; once the cause is fixed, ${resume}`
  if (lastMaybeStored === 0) advice = 'this run stored nothing, so it can be repeated'
  else if (resumeMayRepeat && idField !== undefined)
    advice = `${prefix}, and later ${unit}s may be stored too; within the topic's deduplication window none is stored twice; once the cause is fixed, ${resume}`
  else if (resumeMayRepeat)
    advice = `${prefix}, and later ${unit}s may be stored too; to lose none, at the risk of duplicates, ${resume}`
  // Report an interrupt rather than the errors that it caused.
  const isInterrupt = thrown instanceof EastGuardError && thrown.code === 'ABORTED'
  const error = isInterrupt ? thrown : (failure?.error ?? thrown)
  // The readers' other errors name their line themselves.
  const needsPlace = failure?.wasAlone ?? error instanceof EastGuardError
  return withContext(error, {
    where: needsPlace ? `${unit} ${position}: ` : '',
    advice,
    detail: {
      recordsStored: stored,
      resumeAt,
      resumeMayRepeat,
      ...(idField !== undefined && { duplicates }),
    },
  })
}

/** An interrupt ends the wait for further input. */
function openInput(
  { stdin, signal }: CommandContext,
  file: string | undefined,
): { readonly input: AsyncIterable<Uint8Array> } & Disposable {
  const input = file === undefined ? stdin : createReadStream('', { fd: openSync(file, 'r') })
  if (input === undefined) {
    throw new UsageError(
      "standard input holds the commands here: use 'produce <topic> --file <path>', or run eg-cli produce on its own",
    )
  }
  const close = (): void => {
    signal.removeEventListener('abort', close)
    input.destroy()
  }
  signal.addEventListener('abort', close)
  const isPipe = file === undefined ? input instanceof Socket : statSync(file).isFIFO()
  return { input: isPipe ? pipedInput(input, signal) : input, [Symbol.dispose]: close }
}

/**
 * Ctrl-C also kills the program that writes to the pipe, often within a line. Node can report the end
 * of the pipe before the signal, and the partial line must not be taken for the last record.
 */
async function* pipedInput(pipe: Readable, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  yield* pipe
  // Only the second wait is certain to include a poll for signals.
  await setImmediate()
  await setImmediate()
  throwIfInterrupted(signal)
}

/** The input size for the progress bar; 0 for a pipe or a terminal. */
function inputBytes(file: string | undefined): number {
  const stat = file === undefined ? fstatSync(0) : statSync(file)
  return stat.isFile() ? stat.size : 0
}
