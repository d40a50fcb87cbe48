// The produce command: writes one record per input line. Lines are sent in chunks, with a bounded
// number in flight, so memory use does not depend on the input size.

import { createReadStream, fstatSync, openSync, statSync } from 'node:fs'
import type { Readable } from 'node:stream'
import { type Command, Option } from 'commander'
import { CODECS, type Codec } from '../../base/compression/codecs.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Producer, ProducerRecord } from '../../client/api.ts'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'
import { ACKS, type Acks, MIB } from '../../model/topic/policy.ts'
import type { CommandContext } from '../context.ts'
import { throwIfInterrupted, UsageError } from '../failure.ts'
import { linesOf, utf16Encoding } from '../lines.ts'
import { type Output, plural } from '../output.ts'
import { normalizedText } from '../shell/script-lines.ts'
import { wholeNumber } from './arguments.ts'
import type { Header, InputRecord } from './json-record.ts'
import { headerOption, type InputOptions, lineParser } from './record-input.ts'

const CHUNKS_WAITING_MAX = 8
const FORMAT_SAMPLE_BYTES = 65_536
const LINE_BYTES_MAX: number = 64 * MIB

interface ProduceOptions extends InputOptions {
  readonly header?: readonly Header[]
  readonly repartition?: true
  readonly file?: string
  readonly partition?: number
  readonly codec: Codec
  readonly acks?: Acks
}

export function addProduceCommand(program: Command, context: () => CommandContext): void {
  program
    .command('produce')
    .description('write standard input, one record per line')
    .argument('<topic>')
    .option('--key-field <N>', 'the key is the N-th field of the line, from 1', wholeNumber(1))
    .option('--delimiter <C>', 'field separator', '\t')
    .option('--tombstone', 'write null values; the key is the whole line, or its --key-field')
    .addOption(
      new Option('-K, --key-separator <S>', 'lines are key, separator, value').conflicts(
        'keyField',
      ),
    )
    .addOption(
      new Option('--jsonl', 'lines are records as printed by consume --json').conflicts([
        'keyField',
        'keySeparator',
        'tombstone',
      ]),
    )
    .option('--repartition', "with --jsonl: ignore the records' partitions")
    .addOption(headerOption())
    .option('--file <path>', 'read this file instead of standard input')
    .option('-p, --partition <P>', 'write to this partition', wholeNumber(0))
    .addOption(new Option('--codec <codec>', 'compression').choices(CODECS).default('none'))
    .addOption(new Option('--acks <acks>', "default: the topic's").choices(ACKS))
    .addHelpText(
      'after',
      `
By default the value is the line without its newline, any bytes; the last line needs no newline. With --key-field a line that
has no such field stops the command. When it fails it says how many records were stored.`,
    )
    .action(async (topic: string, options: ProduceOptions) => {
      await produce(context(), topic, options)
    })
}

async function produce(
  context: CommandContext,
  topic: string,
  options: ProduceOptions,
): Promise<void> {
  const { out, client, signal, call } = context
  const parser = lineParser(options, out)
  const input = inputOf(context, options.file)
  // Fail fast on an unreachable cluster or unknown topic; the producer would keep retrying.
  const { policy } = await client.admin().describeTopic(topic, call)
  const producer = client.producer({
    codec: options.codec,
    maxBatchBytes: BATCH_BYTES_MAX,
    ...(options.acks === undefined ? {} : { acks: options.acks }),
  })
  const totalBytes = inputBytes(options.file)
  const progress = out.progress(totalBytes, totalBytes > 0 ? 'bytes' : 'records')
  const feeder = new Feeder(producer, signal)
  let bytes = 0
  let lineNumber = 0
  const started = performance.now()
  // Ends the wait for further input.
  signal.addEventListener('abort', () => input.destroy(), { once: true })
  try {
    for await (const lines of linesOf(
      options.jsonl ? normalizedText(input) : input,
      LINE_BYTES_MAX,
    )) {
      const records: ProducerRecord[] = []
      for (const line of lines) {
        if (++lineNumber === 1) warnAboutFormat(out, line)
        const record = parser.parse(line, lineNumber)
        if (record === undefined) continue
        const { key, timestamp } = record
        const value = options.tombstone ? null : record.value
        const partition = partitionOf(record, options, policy.partitions, lineNumber)
        const headers = record.headers?.concat(options.header ?? []) ?? options.header
        records.push({ topic, key, value, headers, timestamp, partition })
        bytes += line.length + 1
      }
      if (records.length > 0) await feeder.send(records)
      progress.update(
        totalBytes > 0 ? bytes : feeder.stored,
        `${plural(feeder.stored, 'record')} stored`,
      )
    }
    await feeder.settled()
  } catch (error) {
    await Promise.allSettled([producer.close()])
    out.note(`${plural(feeder.stored, 'record')} stored before the failure`)
    // Report the interrupt rather than the stream error that it caused.
    throwIfInterrupted(signal)
    throw error
  } finally {
    progress.stop()
    input.destroy()
    await producer.close()
  }
  parser.finish?.()
  const seconds = (performance.now() - started) / 1000
  if (out.json) await out.document({ topic, records: feeder.stored, bytes, seconds })
  else out.note(`${plural(feeder.stored, 'record')} stored in ${seconds.toFixed(1)} s`)
}

function partitionOf(
  { partition }: InputRecord,
  options: ProduceOptions,
  partitions: number,
  line: number,
): number | undefined {
  if (options.partition !== undefined || options.repartition) return options.partition
  if (partition === undefined || partition < partitions) return partition
  throw new UsageError(
    `line ${line}: the topic has no partition ${partition}; add --repartition to partition by key`,
  )
}

function inputOf({ stdin }: CommandContext, file: string | undefined): Readable {
  if (file !== undefined) return createReadStream('', { fd: openSync(file, 'r') })
  if (stdin === undefined) {
    throw new UsageError(
      "standard input holds the commands here: use 'produce <topic> --file <path>', or run eg-cli produce on its own",
    )
  }
  return stdin
}

/** The input size for the progress bar; 0 for a pipe or a terminal. */
function inputBytes(file: string | undefined): number {
  const stat = file === undefined ? fstatSync(0) : statSync(file)
  return stat.isFile() ? stat.size : 0
}

/** Any bytes are valid input, so text that will not split as intended only gets a warning. */
function warnAboutFormat(out: Output, firstLine: Uint8Array): void {
  const start = Buffer.from(firstLine.subarray(0, FORMAT_SAMPLE_BYTES)).toString('latin1')
  if (utf16Encoding(firstLine) !== undefined) {
    out.warn(
      'the input looks like UTF-16 but is split as bytes; convert it with iconv -f UTF-16 -t UTF-8',
    )
  } else if (/\r[^\r]/.test(start)) {
    out.warn(
      "line 1 contains CR, which does not end a record; convert CR line ends with tr '\\r' '\\n'",
    )
  }
}

/** Sends chunks with a bounded number in flight. The next call throws the first failure. */
class Feeder {
  stored = 0
  private readonly producer: Producer
  private readonly signal: AbortSignal
  private readonly waiting = new Set<Promise<void>>()
  private failure: { readonly error: unknown } | undefined

  constructor(producer: Producer, signal: AbortSignal) {
    this.producer = producer
    this.signal = signal
  }

  async send(records: readonly ProducerRecord[]): Promise<void> {
    this.check()
    const sending = this.producer.sendBatch(records, { signal: this.signal }).then(
      () => {
        this.stored += records.length
      },
      (error: unknown) => {
        const stored = error instanceof EastGuardError ? error.detail['storedCount'] : undefined
        if (typeof stored === 'number') this.stored += stored
        this.failure ??= { error }
      },
    )
    const tracked = sending.finally(() => this.waiting.delete(tracked))
    this.waiting.add(tracked)
    while (this.waiting.size >= CHUNKS_WAITING_MAX) await Promise.race(this.waiting)
    this.check()
  }

  async settled(): Promise<void> {
    await this.producer.flush()
    await Promise.all(this.waiting)
    this.check()
  }

  private check(): void {
    throwIfInterrupted(this.signal)
    if (this.failure !== undefined) throw this.failure.error
  }
}
