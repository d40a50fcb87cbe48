// The server: one worker for the topics of `@EventPattern` handlers, and another for those of
// `@MessagePattern` handlers, so that events that are slow or wait for a retry hold up no request.

import { type CustomTransportStrategy, type MessageHandler, Server } from '@nestjs/microservices'
import { isObservable, lastValueFrom, type Observable, of, throwError } from 'rxjs'
import { EastGuardError } from '../../base/errors.ts'
import { sleep } from '../../base/timing.ts'
import type { Bytes, ConsumerRecord, Producer } from '../../client/api.ts'
import type { GroupConsumer } from '../../client/group/api.ts'
import type { RunContext, RunOptions } from '../../client/run/api.ts'
import { isRetryAfter } from '../../client/run/retry-after.ts'
import { jsonSerde } from '../../client/serialization.ts'
import { invalidArgument } from '../../client/validation/arguments.ts'
import type {
  EastGuardServerEvents,
  EastGuardServerOptions,
  EastGuardServerParts,
  EastGuardStatus,
} from './api.ts'
import { Connection } from './connection.ts'
import { EastGuardContext } from './context.ts'
import { passErrorsToWorkers } from './exceptions.ts'
import { replyAddressOf } from './messages.ts'
import { errorReply, ReplyWriter } from './reply-writer.ts'
import { type ServerSettings, serverSettings, topicOf } from './settings.ts'

/** Binds a handler to this transport alone, as in `@EventPattern('orders', EASTGUARD)`. */
export const EASTGUARD: symbol = Symbol.for('eastguard')

const JOIN_POLL_MS = 20
const JSON_VALUES = jsonSerde()
const OTHER_TRANSPORT = '; if the handler is for another transport, name that in its decorator'
const EXPIRED =
  "skipped an expired request; if the service is not behind, compare the hosts' clocks"

/** The `strategy` of a NestJS microservice. */
export class EastGuardServer
  extends Server<EastGuardServerEvents, EastGuardStatus>
  implements CustomTransportStrategy
{
  override transportId: symbol = EASTGUARD
  /** Tells NestJS that the worker logs a failed event. */
  override readonly propagatesEventHandlerErrors: boolean = true
  private readonly settings: ServerSettings
  private readonly connection: Connection
  private readonly errorListeners: EastGuardServerEvents['error'][] = []
  private parts: EastGuardServerParts
  private starting: Promise<void> | undefined
  private closing: Promise<void> | undefined

  /** Throws INVALID_ARGUMENT, or UNSUPPORTED_VERSION for an old NestJS. */
  constructor(options: EastGuardServerOptions) {
    super()
    if (typeof this.setOnProcessingStartHook !== 'function')
      throw new EastGuardError('UNSUPPORTED_VERSION', 'this NestJS is too old for the transport', {
        hint: 'upgrade to NestJS 12, or to the latest NestJS 11',
      })
    this.settings = serverSettings(options)
    this.connection = new Connection(this.settings.client)
    this.parts = { client: this.connection.client }
    passErrorsToWorkers()
  }

  /** Throws INVALID_ARGUMENT where NestJS would replace a handler, or never call it. */
  override addHandler(...args: Parameters<Server['addHandler']>): void {
    const [pattern, , isEvent = false] = args
    const earlier = this.messageHandlers.get(topicOf(pattern, OTHER_TRANSPORT))
    if (earlier !== undefined && !(isEvent && earlier.isEventHandler === true))
      throw invalidArgument('the pattern', pattern, 'a @MessagePattern must be its only handler')
    super.addHandler(...args)
  }

  /** Calls back once the workers have joined their groups, or with the error that prevents it. */
  listen(callback: (error?: unknown) => void): void {
    this.starting ??= this.start()
    this.starting.then(() => callback(), callback)
  }

  /** Waits for the running handlers and their replies, commits, and leaves the groups. */
  close(): Promise<void> {
    return this.stop('closed')
  }

  on<Name extends keyof EastGuardServerEvents>(
    event: Name,
    callback: EastGuardServerEvents[Name],
  ): void {
    if (event !== 'error') throw invalidArgument('the event', event, "only 'error' is emitted")
    this.errorListeners.push(callback)
  }

  unwrap<T = EastGuardServerParts>(): T {
    return this.parts as T
  }

  private async start(): Promise<void> {
    try {
      const running = Promise.all([this.runEvents(), this.runRequests()])
      await Promise.race([running, this.untilJoined()])
      if (this.closing === undefined) this._status$.next('running')
      // Without a listener, this is an unhandled rejection, as with a plain worker.
      void running.catch((error: unknown) => this.onFailed(error))
    } catch (error) {
      await this.stop('failed')
      throw error
    }
  }

  private async runEvents(): Promise<void> {
    const { group, consumer, events: options } = this.settings
    const topics = this.topicsOf(true)
    if (topics.length === 0) return
    const valueDeserializer = consumer.valueDeserializer ?? JSON_VALUES
    const events = this.connection.client.consumer<Bytes, unknown>({
      ...consumer,
      group,
      topics,
      valueDeserializer,
    })
    this.parts = { ...this.parts, events }
    await events.run({ ...options, eachRecord: (record, call) => this.onEvent(record, call) })
  }

  private async runRequests(): Promise<void> {
    const { group, consumer, requests: options } = this.settings
    const { sessionTimeoutMs } = consumer
    const { client } = this.connection
    const topics = this.topicsOf(false)
    if (topics.length === 0) return
    const producer = client.producer({ acks: 'all' })
    const requests = client.consumer({
      ...(sessionTimeoutMs !== undefined && { sessionTimeoutMs }),
      group: `${group}.requests`,
      topics,
      // Requests that retention has removed expired long ago.
      onOffsetOutOfRange: 'earliest',
      onUnreadable: 'skip',
    })
    this.parts = { ...this.parts, requests }
    const handling: RunOptions = {
      ...options,
      // Makes requests without a key independent of each other.
      nonBlockingRetries: true,
      // A request's expiry limits its repeats after `RetryAfter` or a crash.
      retry: { attempts: Infinity, isRetriable: () => false },
      onFailure: 'skip',
      eachRecord: (record, call) => this.onRequest(producer, record, call),
    }
    await requests.run(handling)
  }

  private topicsOf(areEvents: boolean): string[] {
    return [...this.messageHandlers]
      .filter(([, handler]) => handler.isEventHandler === areEvents)
      .map(([topic]) => topic)
  }

  private async untilJoined(): Promise<void> {
    const { events, requests } = this.parts
    const isJoining = async (consumer?: GroupConsumer<unknown, unknown>): Promise<boolean> =>
      this.closing === undefined && (await consumer?.status())?.member === false
    while ((await isJoining(events)) || (await isJoining(requests)))
      await sleep(this.connection.clock, JOIN_POLL_MS)
  }

  private onEvent(record: ConsumerRecord<unknown, unknown>, call: RunContext): Promise<void> {
    const context = new EastGuardContext([record, call, true])
    return this.withHooks(context, async () => untilComplete(await this.resultsOf(context)))
  }

  private async onRequest(
    producer: Producer,
    record: ConsumerRecord,
    call: RunContext,
  ): Promise<void> {
    const { connection } = this
    const { topic, partition, offset } = record
    const address = replyAddressOf(record)
    const skip = (message: string): void =>
      connection.logSparingly('warn', message, { topic, partition, offset })
    if (address === 'invalid') return skip('skipped a request with an invalid reply address')
    if (address !== undefined && address.expiresAtMs <= connection.clock.wall())
      return skip(EXPIRED)
    const deliver = (results: Observable<unknown>): Promise<void> =>
      address === undefined
        ? untilComplete(results)
        : new ReplyWriter(connection, producer, address, call).write(results)
    let value: unknown
    try {
      value = record.value && JSON_VALUES.deserialize(record.value)
    } catch {
      return deliver(throwError(() => errorReply('the request is not JSON')))
    }
    const context = new EastGuardContext([{ ...record, value }, call, false])
    return this.withHooks(context, async () =>
      deliver(await this.resultsOf(context).catch((error) => this.onFilterFailed(topic, error))),
    )
  }

  /** The first handler of an event also runs the others, and fails if one of them does. */
  private async resultsOf(context: EastGuardContext): Promise<Observable<unknown>> {
    const handler = this.messageHandlers.get(context.getPattern()) as MessageHandler
    const result: unknown = await handler(context.getRecord().value, context)
    return isObservable(result) ? result : of(result)
  }

  /** A handler rejects only if its exception filter throws. The caller must not see that error. */
  private onFilterFailed(topic: string, err: unknown): Observable<never> {
    if (isRetryAfter(err)) return throwError(() => err)
    this.connection.logSparingly('error', 'an exception filter failed', { topic, err })
    return throwError(() => errorReply('Internal server error'))
  }

  /** Settles with `work`, also if the start hook of an instrumentation does not return its promise. */
  private withHooks(context: EastGuardContext, work: () => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      const hooked = this.onProcessingStartHook(this.transportId, context, () => {
        const done = work().finally(() => this.onProcessingEndHook?.(this.transportId, context))
        done.then(resolve, reject)
        return done
      })
      Promise.resolve(hooked).catch(reject)
    })
  }

  private async onFailed(error: unknown): Promise<void> {
    this.connection.log.error('the NestJS transport has stopped', { err: error })
    await this.stop('failed')
    if (this.errorListeners.length === 0) throw error
    for (const listener of this.errorListeners) listener(error)
  }

  private stop(status: EastGuardStatus): Promise<void> {
    this.closing ??= this.connection
      .close(this.settings.closeTimeoutMs)
      .then(() => this._status$.next(status))
    return this.closing
  }
}

async function untilComplete(results: Observable<unknown>): Promise<void> {
  await lastValueFrom(results, { defaultValue: undefined })
}
