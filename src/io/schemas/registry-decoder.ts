// The SchemaDecoder port: looks up schemas in a registry, and decodes in a child process that is
// started on demand and again after it has ended.

import type { Decoded, Frame, KeyAndValue, SchemaId } from '../../base/schema-frame.ts'
import type { SchemaDecoder } from '../../ports/schemas.ts'
import { DecoderChild } from './child.ts'
import { BATCH_BYTES, SCHEMA_BYTES_MAX, tooLarge, VALUE_BYTES_MAX } from './limits.ts'
import { DONE, type Job } from './messages.ts'
import { fetchSchema, type RegistryOptions } from './registry-client.ts'
import { type Lookup, type Schema, SchemaCache } from './schema-cache.ts'
import { DECODER_BATCH_MS, SCHEMA_LOOKUPS_MS } from './timings.ts'
import { Turns } from './turns.ts'

const BATCH_RECORDS = 1000
/** Compiled schemas are forgotten at these limits. They take far more memory than their text. */
const COMPILED_MAX = 200
const COMPILED_BYTES_MAX = 2 * SCHEMA_BYTES_MAX

type Framed = KeyAndValue<Frame>
type Lookups = ReadonlyMap<SchemaId, Lookup>

/** A key or value on its way through a call. */
interface Task {
  readonly frame: Frame
  readonly schema: Schema
}

const framesIn = ({ key, value }: Framed): Frame[] =>
  [key, value].filter((each) => each !== undefined)

export class RegistryDecoder implements SchemaDecoder {
  private readonly program: string
  private readonly closed = new AbortController()
  private readonly cache: SchemaCache
  private readonly turns = new Turns()
  private child: DecoderChild | undefined
  /** The serials that the child has. */
  private readonly compiled = new Set<number>()
  private compiledBytes = 0

  /** `program` is the bundle of decoder-process.ts. */
  constructor(registry: RegistryOptions, program: string) {
    this.program = program
    this.cache = new SchemaCache(
      (id) => fetchSchema(registry, id, this.closed.signal),
      () => performance.now(),
    )
  }

  async decode(all: readonly Framed[]): Promise<KeyAndValue<Decoded>[]> {
    const offered = firstBatch(all)
    const lookups = await this.lookUp(offered)
    const records = takeWhile(offered, (frame) => lookups.has(frame.schemaId))
    const results = new Map<Frame, Decoded>()
    const fail = (frame: Frame, error: string): void => {
      if (!results.has(frame)) results.set(frame, { schemaId: frame.schemaId, error })
    }
    const tasks = records.map((record) =>
      framesIn(record).flatMap((frame): Task[] => {
        const schema = lookups.get(frame.schemaId) as Lookup
        if (typeof schema === 'string') fail(frame, schema)
        else if (frame.payload.length > VALUE_BYTES_MAX)
          fail(frame, tooLarge('it', VALUE_BYTES_MAX))
        else return [{ frame, schema }]
        return []
      }),
    )
    if (tasks.some((each) => each.length > 0)) {
      const fault = (await this.turns.run(() => this.work(tasks, results))) ?? 'the decoder is busy'
      if (fault !== '') for (const { frame } of tasks.flat()) fail(frame, fault)
    }
    return takeWhile(records, (frame) => results.has(frame)).map(({ key, value }) => ({
      key: key && results.get(key),
      value: value && results.get(value),
    }))
  }

  close(): void {
    this.closed.abort()
    this.child?.end('was stopped')
  }

  /** Frequent and small ids go first, so that chance ids do not use up the allowance before them. */
  private async lookUp(records: readonly Framed[]): Promise<Lookups> {
    const counts = new Map<SchemaId, number>()
    for (const { schemaId } of records.flatMap(framesIn))
      counts.set(schemaId, (counts.get(schemaId) ?? 0) + 1)
    const needed = records
      .slice(0, 1)
      .flatMap(framesIn)
      .map(({ schemaId }) => schemaId)
    const lookups = new Map<SchemaId, Lookup>()
    const endMs = performance.now() + SCHEMA_LOOKUPS_MS
    let bytes = 0
    const ranked = [...counts].sort((a, b) => b[1] - a[1] || Number(a[0]) - Number(b[0]) || 0)
    for (const [id, count] of ranked) {
      if ((bytes >= SCHEMA_BYTES_MAX || performance.now() > endMs) && !needed.includes(id)) continue
      const found = await this.cache.get(id, count > 1)
      lookups.set(id, found)
      if (typeof found !== 'string') bytes += found.bytes
    }
    return lookups
  }

  /**
   * Runs one batch, and then completes the record in which it ended. Returns the reason if there is
   * no process, or else ''.
   */
  private async work(records: readonly Task[][], results: Map<Frame, Decoded>): Promise<string> {
    const isOpen = ({ frame }: Task): boolean => !results.has(frame)
    if (this.compiled.size >= COMPILED_MAX || this.compiledBytes >= COMPILED_BYTES_MAX) {
      await this.child?.run([{ kind: 'forget' }])
      this.forgetCompiled()
    }
    const cutRecord = (): Task[] => {
      const open = records.find((each) => each.some(isOpen)) ?? []
      return open.every(isOpen) ? [] : open.filter(isOpen)
    }
    for (const next of [() => records.flat(), cutRecord]) {
      const tasks = next()
      if (tasks.length === 0) break
      const child = await this.runningChild()
      if (typeof child === 'string') return child
      await this.runBatch(child, tasks, results)
    }
    return ''
  }

  /** Gives at least the first task its result. */
  private async runBatch(
    child: DecoderChild,
    tasks: readonly Task[],
    results: Map<Frame, Decoded>,
  ): Promise<void> {
    const endMs = performance.now() + DECODER_BATCH_MS
    const sent: Task[] = []
    for (const [i, task] of tasks.entries()) {
      const { frame, schema } = task
      if (schema.fault === undefined && !this.compiled.has(schema.serial)) {
        // Compiling may end the process, so the tasks before this one go first.
        if (sent.length > 0 || (i > 0 && performance.now() > endMs)) break
        await this.compile(child, schema)
      }
      if (schema.fault === undefined) sent.push(task)
      else results.set(frame, { schemaId: frame.schemaId, error: schema.fault })
      if (child.endReason !== undefined) break
    }
    if (sent.length === 0) return
    const jobs = sent.map(
      ({ frame, schema }): Job => ({
        kind: 'decode',
        serial: schema.serial,
        payload: frame.payload,
      }),
    )
    for (const [i, line] of (await child.run(jobs)).entries()) {
      const { frame, schema } = sent[i] as Task
      const { schemaId } = frame
      const text = line.slice(1)
      const { format } = schema.source
      results.set(
        frame,
        line[0] === DONE ? { schemaId, format, json: text } : { schemaId, error: text },
      )
    }
  }

  private async compile(child: DecoderChild, schema: Schema): Promise<void> {
    const { serial, source } = schema
    const [line = ''] = await child.run([{ kind: 'compile', serial, source }])
    if (line === DONE) {
      this.compiled.add(serial)
      this.compiledBytes += schema.bytes
    } else schema.fault = line.slice(1)
  }

  private async runningChild(): Promise<DecoderChild | string> {
    if (this.child !== undefined && this.child.endReason === undefined) return this.child
    if (this.closed.signal.aborted) return 'the decoder was stopped'
    this.forgetCompiled()
    const child = await DecoderChild.start(this.program)
    if (typeof child === 'string') return child
    this.child = child
    if (this.closed.signal.aborted) this.close()
    return child
  }

  private forgetCompiled(): void {
    this.compiled.clear()
    this.compiledBytes = 0
  }
}

function firstBatch(records: readonly Framed[]): Framed[] {
  const batch: Framed[] = []
  let bytes = 0
  for (const record of records) {
    batch.push(record)
    for (const { payload } of framesIn(record)) bytes += payload.length
    if (batch.length === BATCH_RECORDS || bytes >= BATCH_BYTES) break
  }
  return batch
}

/** The records before the first one with a key or value that fails the test. */
function takeWhile(records: readonly Framed[], test: (frame: Frame) => boolean): readonly Framed[] {
  const end = records.findIndex((record) => !framesIn(record).every(test))
  return end < 0 ? records : records.slice(0, end)
}
