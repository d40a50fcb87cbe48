// Keeps the index of a schedule log up to date with its committed records, on every replica.

import { hash } from 'node:crypto'
import { Deque } from '../../base/collections/deque.ts'
import { EastGuardError } from '../../base/errors.ts'
import { LogRateLimiter } from '../../base/limits/log-rate-limiter.ts'
import { PeriodicTask } from '../../base/periodic-task.ts'
import type { Scope } from '../../base/scope.ts'
import { checkpointOf, compactionGeneration } from '../../core/metadata/compaction.ts'
import { SOURCES_SECTION } from '../../core/producers/source-positions.ts'
import { ScheduleIndex } from '../../core/schedules/schedule-index.ts'
import type { RecordReader, StoredRecord } from '../../model/batch/decode.ts'
import { CURSOR_SOURCE, commandOf } from '../../model/schedule/commands.ts'
import { requestOf } from '../../model/schedule/headers.ts'
import { ENDED_MEMORY_MS, ENDED_RECORDS_MAX } from '../../model/schedule/limits.ts'
import type { Watcher } from '../common/sinks.ts'
import type { RangeReplica } from '../range/range-replica.ts'
import type { TopicRuntime } from '../range/topic-runtime.ts'
import type { ScheduleClock } from './clock.ts'
import { LogReader, type LogReaderDeps, SCAN_BYTES } from './log-reader.ts'
import { HORIZON_SAMPLE_MS, SCHEDULE_PASS_MS, SCHEDULE_WARNING_MS } from './timings.ts'

const FORGOTTEN_PER_STEP = 5000

export interface LogReplicaDeps extends LogReaderDeps {
  readonly scheduleClock: ScheduleClock
}

export class LogReplica implements Watcher {
  readonly runtime: TopicRuntime
  readonly reader: LogReader
  /** Is replaced if compaction overtakes the reader. */
  index: ScheduleIndex = newIndex()
  /** The monotonic time at which the index began to load; undefined once it has reached the end. */
  loadingSinceMs: number | undefined
  /** Everything that was fired below it is delivered. */
  cursor = 0
  /** Called after each change of the index. */
  readonly listeners: Set<() => void> = new Set()
  private readonly deps: LogReplicaDeps
  private readonly task: PeriodicTask
  private readonly warnings = new LogRateLimiter(SCHEDULE_WARNING_MS, 8)
  /** The positions of the index during the last ENDED_MEMORY_MS, and one before. */
  private readonly samples = new Deque<{ readonly atMs: number; readonly position: number }>()
  private generation: number | undefined
  private watched: RangeReplica | undefined

  /** `deps.scope` stops when this broker is no replica any more. */
  constructor(deps: LogReplicaDeps, runtime: TopicRuntime) {
    const { scope } = deps
    this.deps = deps
    this.runtime = runtime
    this.reader = new LogReader(deps, runtime)
    this.loadingSinceMs = scope.clock.monotonic()
    this.task = this.newTask('reading a schedule log', () => this.catchUp())
    this.task.runWithin(0)
    scope.onStop(() => this.watched?.watchers.remove(0, this))
  }

  get scope(): Scope {
    return this.deps.scope
  }

  get isLoaded(): boolean {
    return this.loadingSinceMs === undefined
  }

  /** A task that runs on request, and again after a failure. */
  newTask(what: string, run: () => Promise<void>): PeriodicTask {
    const task: PeriodicTask = new PeriodicTask(this.scope, {}, () =>
      run().catch(async (error: unknown) => {
        this.warn(`${what} failed and will be retried`, error)
        await this.scope.sleep(SCHEDULE_PASS_MS)
        task.runWithin(0)
      }),
    )
    return task
  }

  warn(message: string, err: unknown): void {
    const { scope, ports } = this.deps
    if (scope.stopped || this.warnings.next(message, ports.clock.monotonic()) === undefined) return
    ports.log.warn(message, { topic: this.runtime.topic.name, err })
  }

  wake(): void {
    this.watched = undefined
    this.task.runWithin(0)
  }

  /** Call it periodically, so that the horizon moves. */
  age(): void {
    const { samples } = this
    const nowMs = this.deps.scheduleClock.now()
    if (nowMs - (samples.at(samples.size - 1)?.atMs ?? -Infinity) >= HORIZON_SAMPLE_MS)
      samples.push({ atMs: nowMs, position: this.index.position })
    while (nowMs - (samples.at(1)?.atMs ?? Infinity) >= ENDED_MEMORY_MS) samples.shift()
    if (this.forget()) this.task.runWithin(0)
  }

  /** Resolves once the index has applied the records below `offset`. Rejects with NOT_READY. */
  async reach(offset: number, timeoutMs: number): Promise<void> {
    const hasReached = (): boolean => this.isLoaded && this.index.position >= offset
    if (this.isLoaded && !hasReached())
      await this.scope.wait((done) => {
        const abandon = (): void => {
          timer.cancel()
          this.listeners.delete(check)
        }
        const end = (): void => {
          abandon()
          done()
        }
        const check = (): void => void (hasReached() && end())
        const timer = this.scope.clock.after(timeoutMs, end)
        this.listeners.add(check)
        return abandon
      })
    if (hasReached()) return
    const message = `the broker is still loading the records of ${this.runtime.topic.name}`
    throw new EastGuardError('NOT_READY', message)
  }

  private async catchUp(): Promise<void> {
    const replica = this.runtime.replicaOf(0)
    if (replica === undefined) return
    if (this.watched === undefined) replica.watchers.add(0, this)
    this.watched ??= replica
    await replica.ensureLoaded()
    const { state } = replica
    if (state === undefined) throw new EastGuardError('NOT_READY', `${replica.name} is not loaded`)
    const end = state.committedOffset(0)
    this.cursor = state.sections.find(SOURCES_SECTION, 0)?.bySource.get(CURSOR_SOURCE)?.offset ?? 0
    this.index.onDelivered(this.cursor)
    while (this.index.position < end && !this.scope.stopped) await this.readNext()
    this.loadingSinceMs = undefined
    this.notify()
    while (this.forget()) await this.scope.sleep(0)
  }

  private async readNext(): Promise<void> {
    this.restartIfOvertaken()
    const { index } = this
    const from = index.position
    const { end, bytes, isLost } = await this.reader.scan(from, SCAN_BYTES, (record, reader) =>
      apply(index, record, reader),
    )
    index.position = end
    if (isLost)
      this.deps.ports.log.error(
        'a part of a schedule log is lost; its records may not be delivered',
        {
          topic: this.runtime.topic.name,
          from,
          end,
        },
      )
    this.forget()
    this.notify()
    await this.reader.pace(bytes, bytes)
  }

  /** The compacted log lacks the commands that have ended some records of this index. */
  private restartIfOvertaken(): void {
    const { topic } = this.runtime
    const generation = compactionGeneration(topic)
    const { position } = this.index
    if (generation !== this.generation && position < checkpointOf(topic, 0).cleanOffset) {
      this.index = newIndex()
      this.index.onDelivered(this.cursor)
      this.loadingSinceMs ??= this.scope.clock.monotonic()
    }
    this.generation = generation
  }

  /** Returns true if there is more to forget. */
  private forget(): boolean {
    const oldest = this.samples.peek()
    const isOld = this.deps.scheduleClock.now() - (oldest?.atMs ?? Infinity) >= ENDED_MEMORY_MS
    const offset = isOld ? (oldest?.position ?? 0) : 0
    return this.index.forget(offset, ENDED_RECORDS_MAX, FORGOTTEN_PER_STEP)
  }

  private notify(): void {
    for (const listener of this.listeners) listener()
  }
}

export function withHeaders(record: StoredRecord, reader: RecordReader): StoredRecord {
  const { offset, timestamp, key, value } = record
  return { offset, timestamp, key, value, headers: reader.headers() }
}

function apply(index: ScheduleIndex, skimmed: StoredRecord, reader: RecordReader): void {
  const record = withHeaders(skimmed, reader)
  const { offset, timestamp } = record
  const event = commandOf(record) ?? requestOf(record)
  index.apply({ offset, timestamp, bytes: reader.recordBytes }, event)
}

function newIndex(): ScheduleIndex {
  return new ScheduleIndex((id) => hash('sha256', id, 'binary'))
}
