// The client: `emit` writes an event, and `send` writes a request and waits for its replies.
// Neither waits for `connect`, as NestJS's own methods do: that wait would be outside a request's
// time-out, and a close could overtake an event.

import { AsyncResource } from 'node:async_hooks'
import { ClientProxy, type ReadPacket, type WritePacket } from '@nestjs/microservices'
import { defer, Observable } from 'rxjs'
import { EastGuardError } from '../../base/errors.ts'
import { deadlineIn, remainingMs } from '../../base/timing.ts'
import type { Client, Data, Producer, ProducerRecord, RecordPlace } from '../../client/api.ts'
import { type AsyncSerializer, jsonSerde } from '../../client/serialization.ts'
import { invalidArgument } from '../../client/validation/arguments.ts'
import type { EastGuardProxyOptions, EastGuardRecordOptions } from './api.ts'
import { Connection } from './connection.ts'
import { requestHeaders } from './messages.ts'
import { EastGuardRecord } from './record.ts'
import { ReplyReader } from './reply-reader.ts'
import { type ProxySettings, proxySettings, topicOf } from './settings.ts'

/** The share of `closeTimeoutMs` for which a close waits for replies. The rest is for events. */
const DRAIN_SHARE = 0.9

/** The `customClass` of a NestJS client. Its `status` is 'running' or 'closed'. */
export class EastGuardProxy extends ClientProxy {
  private readonly settings: ProxySettings
  private readonly connection: Connection
  private readonly events: Producer<Data, unknown>
  private readonly requests: Producer<Data, unknown>
  private readonly replies: ReplyReader | undefined
  private closing: Promise<void> | undefined

  /** Throws INVALID_ARGUMENT. */
  constructor(options: EastGuardProxyOptions = {}) {
    super()
    this.settings = proxySettings(options)
    this.connection = new Connection(this.settings.client)
    const { producer, replyTopic } = this.settings
    const { client } = this.connection
    const json = jsonSerde()
    const valueSerializer = (producer.valueSerializer ?? json) as AsyncSerializer<unknown>
    this.events = client.producer<Data, unknown>({ ...producer, valueSerializer })
    // Its own buffer, so that a burst of events holds up no request.
    this.requests = client.producer<Data, unknown>({ acks: 'all', valueSerializer: json })
    if (replyTopic !== undefined)
      this.replies = new ReplyReader(this.connection, replyTopic, this.settings)
    this._status$.next('running')
  }

  /** Checks the connection, the login and the reply topic. Other calls do not need it. */
  async connect(): Promise<void> {
    this.checkOpen()
    await this.connection.client.admin().describeCluster()
    await this.replies?.open()
  }

  /** Sends at once. The result emits when the event is stored; if unobserved, a failure is logged. */
  override emit<Result = RecordPlace, Input = unknown>(
    pattern: unknown,
    data: Input,
  ): Observable<Result> {
    let isObserved = false
    const stored = this.dispatchEvent<Result>(this.packetOf(pattern, data))
    stored.catch((err: unknown) => {
      const fields = { topic: String(pattern), err }
      if (!isObserved) this.connection.logSparingly('error', 'an event could not be sent', fields)
    })
    return defer(() => {
      isObserved = true
      return stored
    })
  }

  /** Sends a request for each subscription. */
  override send<Result = unknown, Input = unknown>(
    pattern: unknown,
    data: Input,
  ): Observable<Result> {
    return new Observable<Result>((observer) => {
      // All replies arrive in one loop, whose AsyncLocalStorage is that of the first caller.
      const scope = new AsyncResource('EastGuardRequest')
      const onReply = this.createObserver(observer)
      return this.publish(this.packetOf(pattern, data), (reply) =>
        scope.runInAsyncScope(onReply, undefined, reply),
      )
    })
  }

  override on(event: unknown): void {
    throw invalidArgument('the event', event, 'a proxy has no events; each call reports its errors')
  }

  unwrap<T = Client>(): T {
    return this.connection.client as T
  }

  /** Waits for the replies to pending requests, and until the events are stored. */
  close(): Promise<void> {
    this.closing ??= this.closeInOrder()
    return this.closing
  }

  /** For a proxy that is a provider of its own, outside `ClientsModule`. */
  onApplicationShutdown(): Promise<void> {
    return this.close()
  }

  protected async dispatchEvent<Result>(packet: ReadPacket): Promise<Result> {
    this.checkOpen()
    return (await this.events.send(recordOf(packet))) as Result
  }

  protected publish(packet: ReadPacket, onReply: (reply: WritePacket) => void): () => void {
    this.checkOpen()
    if (this.replies === undefined)
      throw new EastGuardError('INVALID_ARGUMENT', 'send needs the option replyTopic', {
        hint: "create a topic for this service's replies, such as replies.shop, and name it there",
      })
    const record = recordOf(packet)
    if (record.deduplicationId !== undefined)
      throw new EastGuardError('INVALID_ARGUMENT', 'a request cannot have a deduplicationId', {
        hint: 'a duplicate would get no reply; put the id in the payload, for the handler to check',
      })
    return this.replies.add({
      topic: record.topic,
      send: (address, signal) => {
        const headers = { ...record.headers, ...requestHeaders(address) }
        return this.requests.send({ ...record, headers }, { signal })
      },
      onReply,
    })
  }

  private packetOf(pattern: unknown, data: unknown): ReadPacket {
    const packet = { pattern, data }
    this.onDispatchHook?.(packet)
    return packet
  }

  private checkOpen(): void {
    if (this.closing !== undefined) throw new EastGuardError('CLOSED', 'the proxy is closed')
  }

  private async closeInOrder(): Promise<void> {
    const { closeTimeoutMs } = this.settings
    const { clock } = this.connection
    const deadline = deadlineIn(clock, closeTimeoutMs)
    await this.replies?.drain(DRAIN_SHARE * closeTimeoutMs)
    await this.connection.close(Math.max(1, Math.round(remainingMs(clock, deadline))))
    this._status$.next('closed')
  }
}

function recordOf({
  pattern,
  data,
  metadata,
}: ReadPacket<unknown>): Pick<ProducerRecord<Data, unknown>, 'topic' | 'value'> &
  EastGuardRecordOptions {
  const { value, options } = data instanceof EastGuardRecord ? data : { value: data, options: {} }
  return {
    topic: topicOf(pattern),
    value,
    ...options,
    headers: { ...metadata, ...options.headers },
  }
}
