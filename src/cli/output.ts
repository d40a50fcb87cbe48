// Command output. Results go to standard output, as tables or as the JSON described in
// docs/reference/cli.md. Progress, notes and errors go to standard error. Colours and progress bars
// appear only on a terminal. Text is escaped here, so commands may pass any string.

import { once } from 'node:events'
import type { Writable } from 'node:stream'
import { Presets, SingleBar } from 'cli-progress'
import { fromUtf8 } from '../base/bytes.ts'
import { printable, printableJson } from '../base/printable.ts'
import { parseSize } from '../base/units.ts'
import { type Cell, drawTable } from './table.ts'

export type Json =
  | string
  | number
  | boolean
  | null
  | readonly Json[]
  | { readonly [key: string]: Json }

export interface OutputOptions {
  readonly stdout: Writable
  readonly stderr: Writable
  readonly stdoutIsTerminal: boolean
  readonly stderrIsTerminal: boolean
  readonly json: boolean
}

export interface Progress {
  /** `note` is shown beside the bar. */
  update(done: number, note: string): void
  stop(): void
}

export type { Cell }

const CLEAR_LINE = '\r\u001b[K'
const SILENT: Progress = { update: () => {}, stop: () => {} }

export class Output {
  readonly json: boolean
  private readonly options: OutputOptions
  private progressShown = false

  constructor(options: OutputOptions) {
    this.options = options
    this.json = options.json
  }

  withJson(): Output {
    return new Output({ ...this.options, json: true })
  }

  get terminal(): boolean {
    return this.options.stdoutIsTerminal
  }

  /** Writes to standard output, waiting under back-pressure. */
  async write(bytes: Uint8Array | string): Promise<void> {
    if (!this.options.stdout.write(bytes)) await once(this.options.stdout, 'drain')
  }

  /** Writes to standard output and resolves when the operating system has taken the bytes. */
  written(bytes: Uint8Array | string): Promise<void> {
    return new Promise((resolve, reject) => {
      this.options.stdout.write(bytes, (error) => (error ? reject(error) : resolve()))
    })
  }

  /** Writes short text, such as a help page, ignoring back-pressure. */
  print(text: string): void {
    this.options.stdout.write(text)
  }

  async line(text: string): Promise<void> {
    await this.write(`${printable(text)}\n`)
  }

  async document(value: Json): Promise<void> {
    await this.write(`${printableJson(value)}\n`)
  }

  async table(head: readonly string[], rows: readonly (readonly Cell[])[]): Promise<void> {
    await this.write(drawTable(head, rows, this.options.stdoutIsTerminal))
  }

  /** Writes a message to standard error, except with --json. */
  note(text: string): void {
    if (!this.json) this.error(text)
  }

  /** Writes a labelled message to standard error; with --json, as a JSON document. */
  warn(text: string, label: string = 'warning'): void {
    if (!this.json) return this.error(text, label)
    const message = label === 'warning' ? text : `${label}: ${text}`
    this.error(printableJson({ warning: { message } }))
  }

  error(text: string, label?: string): void {
    const clear = this.progressShown ? CLEAR_LINE : ''
    const prefix = label === undefined ? '' : `${this.red(`${printable(label)}:`)} `
    this.options.stderr.write(`${clear}${prefix}${printable(text)}\n`)
  }

  private red(text: string): string {
    return this.options.stderrIsTerminal ? `\u001b[31m${text}\u001b[39m` : text
  }

  /** Shows a progress bar if standard error is a terminal. `total` is 0 if unknown. */
  progress(total: number, unit: string): Progress {
    const { stderr, stderrIsTerminal } = this.options
    if (!stderrIsTerminal || this.json) return SILENT
    const format =
      total > 0
        ? `{bar} {percentage}% | {value}/{total} ${unit} | {note}`
        : `{value} ${unit} | {note}`
    const bar = new SingleBar(
      { format, stream: stderr as NodeJS.WriteStream, hideCursor: true, clearOnComplete: true },
      Presets.shades_classic,
    )
    bar.start(total, 0, { note: '' })
    this.progressShown = true
    return {
      update: (done, note) => bar.update(done, { note: printable(note) }),
      stop: () => {
        bar.stop()
        this.progressShown = false
      },
    }
  }
}

/** Decodes UTF-8; undefined if the bytes are invalid. */
function textOf(bytes: Uint8Array): string | undefined {
  try {
    return fromUtf8(bytes)
  } catch {
    return undefined
  }
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64')
}

/** Adds `name: text`, or `name_base64: ...` for bytes that are not UTF-8. Returns `fields`. */
export function withBytes(
  fields: Record<string, Json>,
  name: 'key' | 'value',
  bytes: Uint8Array | null,
): Record<string, Json> {
  const text = bytes && textOf(bytes)
  if (text === undefined) fields[`${name}_base64`] = base64(bytes as Uint8Array)
  else fields[name] = text
  return fields
}

/** Formats bytes for display, escaping control characters to protect the terminal. */
export function showBytes(bytes: Uint8Array | null): string {
  if (bytes === null) return '-'
  const text = textOf(bytes)
  return text === undefined ? `base64:${base64(bytes)}` : printable(text)
}

/** `1 topic`, `2 topics`. */
export function plural(count: number, one: string, several: string = `${one}s`): string {
  return `${count} ${count === 1 ? one : several}`
}

export function showBytesCount(bytes: number): string {
  if (bytes < 1024) return `${bytes} B`
  const units = ['KiB', 'MiB', 'GiB', 'TiB']
  let value = bytes
  let unit = ''
  for (const next of units) {
    if (value < 1024) break
    value /= 1024
    unit = next
  }
  return `${value.toFixed(1)} ${unit}`
}

const EXACT_UNITS = ['TiB', 'TB', 'GiB', 'GB', 'MiB', 'MB', 'KiB', 'kB']

/** For a setting. Unlike `showBytesCount`, the text stands for the same value when it is typed back. */
export function showExactBytes(bytes: number): string {
  const rounded = showBytesCount(bytes)
  if (parseSize(rounded) === bytes) return rounded
  const sizeOf = (unit: string): number => parseSize(`1${unit}`) as number
  const unit = EXACT_UNITS.find((each) => bytes % sizeOf(each) === 0) ?? 'B'
  return `${bytes / sizeOf(unit)} ${unit}`
}

export function showDuration(ms: number): string {
  for (const [unit, size] of [
    ['d', 86_400_000],
    ['h', 3_600_000],
    ['min', 60_000],
    ['s', 1000],
  ] as const) {
    if (ms >= size && ms % size === 0) return `${ms / size} ${unit}`
  }
  return `${ms} ms`
}

/** Output to this process's own streams. */
export function terminalOutput(json: boolean): Output {
  const { stdout, stderr } = process
  return new Output({
    stdout,
    stderr,
    stdoutIsTerminal: stdout.isTTY === true,
    stderrIsTerminal: stderr.isTTY === true,
    json,
  })
}
