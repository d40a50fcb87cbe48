// Matches replies to the requests that wait for them. An instance reads one partition of its
// service's reply topic, chosen at random and without a group. So a deploy moves no reply away from
// its caller and leaves nothing behind. Instances that share a partition skip each other's replies.

import { randomInt, randomUUID } from 'node:crypto'
import { EastGuardError } from '../../base/errors.ts'
import { waitAtMost } from '../../base/timing.ts'
import type { Consumer, ConsumerRecord, PartitionOffset } from '../../client/api.ts'
import { jsonSerde } from '../../client/serialization.ts'
import { hasFields } from '../../client/validation/arguments.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Connection } from './connection.ts'
import { type Reply, type ReplyAddress, replyIndexOf, requestIdOf } from './messages.ts'
import type { ProxySettings } from './settings.ts'

const JSON_VALUES = jsonSerde()

export interface Request {
  readonly topic: string
  /** The signal fires if the request ends before it is stored. */
  send(address: ReplyAddress, signal: AbortSignal): Promise<unknown>
  onReply(reply: Reply): void
}

interface Pending {
  readonly id: string
  readonly request: Request
  readonly expiresAtMs: number
  readonly timer: Timer
  /** Set while the request is being sent. */
  sending: AbortController | undefined
  replies: number
}

export class ReplyReader {
  private readonly connection: Connection
  private readonly topic: string
  private readonly settings: ProxySettings
  private readonly pending = new Map<string, Pending>()
  private opening: Promise<void> | undefined
  /** Set while it is being read. Requests wait in `pending` until then. */
  private partition: number | undefined
  private onIdle: (() => void) | undefined

  constructor(connection: Connection, topic: string, settings: ProxySettings) {
    this.connection = connection
    this.topic = topic
    this.settings = settings
  }

  /** Resolves once no later reply can be missed. After a failure, the next call starts again. */
  open(): Promise<void> {
    this.opening ??= this.start().catch((error: unknown) => {
      this.fail(error)
      throw error
    })
    return this.opening
  }

  /** Returns a function that gives the request up. Throws TOO_MANY_REQUESTS. */
  add(request: Request): () => void {
    const { clock } = this.connection
    const { timeoutMs, maxPendingRequests } = this.settings
    if (this.pending.size >= maxPendingRequests)
      throw new EastGuardError(
        'TOO_MANY_REQUESTS',
        `${maxPendingRequests} requests are waiting for replies`,
        { hint: 'this one was not sent; retry it later, or raise maxPendingRequests' },
      )
    const pending: Pending = {
      id: randomUUID(),
      request,
      expiresAtMs: clock.wall() + timeoutMs,
      timer: clock.after(timeoutMs, () => this.reject(pending, timedOut(request, timeoutMs))),
      sending: undefined,
      replies: 0,
    }
    this.pending.set(pending.id, pending)
    if (this.partition !== undefined) this.send(pending, this.partition)
    // A failure reaches the request through `fail`.
    else if (this.opening === undefined) this.open().catch(() => {})
    return () => this.abandon(pending)
  }

  /** Waits for the pending requests, and fails those that are left after `timeoutMs`. */
  async drain(timeoutMs: number): Promise<void> {
    if (this.pending.size === 0) return
    const idle = new Promise<void>((resolve) => {
      this.onIdle = resolve
    })
    await waitAtMost(this.connection.clock, timeoutMs, idle)
    const hint = 'the request may have been handled; raise closeTimeoutMs to wait longer'
    this.fail(new EastGuardError('CLOSED', 'the proxy closed before the reply came', { hint }))
  }

  private async start(): Promise<void> {
    const { client } = this.connection
    const { topic } = this
    const { policy } = await client.admin().describeTopic(topic)
    const partitions = [randomInt(policy.partitions)]
    const ends = await client.admin().listOffsets(topic, 'latest', { partitions })
    const { partition, offset } = ends[0] as PartitionOffset
    const consumer = client.consumer({
      topic,
      partitions,
      from: { offset },
      unavailableTimeoutMs: Infinity,
      onOffsetOutOfRange: 'earliest',
      onUnreadable: 'skip',
    })
    this.read(consumer).catch((error: unknown) => this.fail(error))
    this.partition = partition
    for (const pending of this.pending.values()) this.send(pending, partition)
  }

  private async read(consumer: Consumer): Promise<void> {
    for await (const { records } of consumer.batches())
      for (const record of records) this.onRecord(record)
  }

  private send(pending: Pending, partition: number): void {
    const { id, expiresAtMs, request } = pending
    pending.sending = new AbortController()
    request.send({ id, topic: this.topic, partition, expiresAtMs }, pending.sending.signal).then(
      () => {
        pending.sending = undefined
      },
      (error: unknown) => this.reject(pending, error),
    )
  }

  private onRecord(record: ConsumerRecord): void {
    const pending = this.pending.get(requestIdOf(record) ?? '')
    if (pending === undefined) return
    // A handler that runs again counts from 0, and its values need not match the earlier ones.
    if (replyIndexOf(record) !== pending.replies++)
      return this.reject(pending, interrupted(pending.request))
    const reply = replyOf(record)
    if (reply.err !== undefined || reply.isDisposed === true) this.remove(pending)
    pending.request.onReply(reply)
  }

  private fail(error: unknown): void {
    this.opening = undefined
    this.partition = undefined
    // A caller may add a request when it gets the error.
    for (const pending of Array.from(this.pending.values())) this.reject(pending, error)
  }

  private reject(pending: Pending, err: unknown): void {
    if (!this.pending.has(pending.id)) return
    this.abandon(pending)
    pending.request.onReply({ err })
  }

  private abandon(pending: Pending): void {
    if (this.remove(pending)) pending.sending?.abort()
  }

  private remove({ id, timer }: Pending): boolean {
    if (!this.pending.delete(id)) return false
    timer.cancel()
    if (this.pending.size === 0) this.onIdle?.()
    return true
  }
}

function replyOf({ topic, value }: ConsumerRecord): Reply {
  let cause: unknown
  try {
    const reply = value && JSON_VALUES.deserialize(value)
    if (hasFields(reply)) return reply
  } catch (error) {
    cause = error
  }
  const message = `a reply in '${topic}' is not a JSON object`
  const hint = 'only the NestJS transport may write to a reply topic'
  return { err: new EastGuardError('DECODE_FAILED', message, { cause, hint }) }
}

function timedOut({ topic }: Request, timeoutMs: number): EastGuardError {
  return new EastGuardError('TIMEOUT', `the request '${topic}' took over ${timeoutMs} ms`, {
    hint: 'it may have been handled; check that a service has this @MessagePattern and may write to the reply topic, or raise timeoutMs',
  })
}

function interrupted({ topic }: Request): EastGuardError {
  return new EastGuardError('ABORTED', `the replies to '${topic}' broke off`, {
    hint: 'the handler was restarted, or one of its values could not be sent; discard the values so far, and send the request again if that is safe',
  })
}
