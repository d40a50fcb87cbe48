// The produce command: writes the records that input/ reads. They are sent in chunks, with a bounded
// number in flight, so memory use does not depend on the input size.

import { createReadStream, fstatSync, openSync, statSync } from 'node:fs'
import type { Readable } from 'node:stream'
import { type Command, Option } from 'commander'
import { CODECS, type Codec } from '../../base/compression/codecs.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Producer, ProducerRecord } from '../../client/api.ts'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'
import { ACKS, type Acks } from '../../model/topic/policy.ts'
import type { CommandContext } from '../context.ts'
import { interrupted, throwIfInterrupted, UsageError, withDetail } from '../failure.ts'
import { recordReader } from '../input/record-reader.ts'
import type { Header, InputOptions } from '../input/types.ts'
import { plural } from '../output.ts'
import { headerOption, wholeNumber } from './arguments.ts'

const CHUNKS_WAITING_MAX = 8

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
    .description('write lines, JSON or CSV from standard input or a file')
    .argument('<topic>')
    .option(
      '--key-field <N>',
      'the key is the N-th field, from 1; with --csv or --values, also a name',
    )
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
    .addOption(headerOption())
    .option('--file <path>', 'read this file instead of standard input')
    .option('-p, --partition <P>', 'write to this partition', wholeNumber(0))
    .addOption(new Option('--codec <codec>', 'compression').choices(CODECS).default('none'))
    .addOption(new Option('--acks <acks>', "default: the topic's").choices(ACKS))
    .addHelpText(
      'after',
      `
By default the value is the line without its newline, byte for byte. With --key-field,
blank lines are skipped, and any other line without that field stops the command.
When it fails, it says how many records were stored.`,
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
  const read = recordReader(options, out)
  const file = options.file === '-' ? undefined : options.file
  using source = openInput(context, file)
  // Fail fast on an unreachable cluster or unknown topic; the producer would keep retrying.
  const { policy } = await client.admin().describeTopic(topic, call)
  const keepsPartitions = options.partition === undefined && options.repartition !== true
  const producer = client.producer({
    codec: options.codec,
    maxBatchBytes: BATCH_BYTES_MAX,
    ...(options.acks === undefined ? {} : { acks: options.acks }),
  })
  const totalBytes = inputBytes(file)
  const progress = out.progress(totalBytes, totalBytes > 0 ? 'bytes' : 'records')
  const feeder = new Feeder(producer, signal)
  let bytes = 0
  const started = performance.now()
  try {
    for await (const chunk of read(source.input, keepsPartitions ? policy.partitions : Infinity)) {
      const records = chunk.records.map((record) => ({
        topic,
        key: record.key,
        value: options.tombstone ? null : record.value,
        headers: record.headers?.concat(options.header ?? []) ?? options.header,
        timestamp: record.timestamp,
        partition: keepsPartitions ? record.partition : options.partition,
      }))
      bytes += chunk.bytes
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
    const failure = signal.aborted ? interrupted() : error
    throw withDetail(failure, { recordsStored: feeder.stored })
  } finally {
    progress.stop()
    await producer.close()
  }
  const seconds = (performance.now() - started) / 1000
  if (out.json) await out.document({ topic, records: feeder.stored, bytes, seconds })
  else out.note(`${plural(feeder.stored, 'record')} stored in ${seconds.toFixed(1)} s`)
}

/** An interrupt ends the wait for further input. */
function openInput(
  { stdin, signal }: CommandContext,
  file: string | undefined,
): { readonly input: Readable } & Disposable {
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
  return { input, [Symbol.dispose]: close }
}

/** The input size for the progress bar; 0 for a pipe or a terminal. */
function inputBytes(file: string | undefined): number {
  const stat = file === undefined ? fstatSync(0) : statSync(file)
  return stat.isFile() ? stat.size : 0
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
