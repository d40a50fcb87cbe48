// The records of requests and replies. A request's headers say where its replies go and until when
// they are wanted. A reply's value is JSON, and its headers name the request and count its replies.

import type { ConsumerRecord, ProducerRecord } from '../../client/api.ts'
import { headerValue } from '../../client/headers.ts'
import { jsonText } from '../../client/json-text.ts'
import { topicNameFault } from '../../model/topic/name.ts'

/** A caller chooses where a server writes, so it must not be able to name the server's other topics. */
export const REPLY_TOPIC_PREFIX = 'replies.'

const ID = 'eastguard.request.id'
const REPLY_TOPIC = 'eastguard.request.reply-topic'
const REPLY_PARTITION = 'eastguard.request.reply-partition'
const EXPIRES = 'eastguard.request.expires'
const INDEX = 'eastguard.reply.index'
const ID_LENGTH_MAX = 256

export interface ReplyAddress {
  readonly id: string
  readonly topic: string
  readonly partition: number
  /** In ms since 1970, by the caller's clock. */
  readonly expiresAtMs: number
}

/** NestJS's own form. The last reply has `err` or `isDisposed`. */
export interface Reply {
  readonly response?: unknown
  readonly err?: unknown
  readonly isDisposed?: boolean
}

export function isReplyTopic(name: string): boolean {
  return name.startsWith(REPLY_TOPIC_PREFIX) && topicNameFault(name) === undefined
}

export function requestHeaders(address: ReplyAddress): Record<string, string> {
  return {
    [ID]: address.id,
    [REPLY_TOPIC]: address.topic,
    [REPLY_PARTITION]: String(address.partition),
    [EXPIRES]: String(address.expiresAtMs),
  }
}

/** Undefined for a record that asks for no reply. */
export function replyAddressOf(request: ConsumerRecord): ReplyAddress | 'invalid' | undefined {
  const id = textOf(request, ID)
  if (id === undefined) return undefined
  const topic = textOf(request, REPLY_TOPIC) ?? ''
  const partition = Number(textOf(request, REPLY_PARTITION))
  const expiresAtMs = Number(textOf(request, EXPIRES))
  const isValid =
    id.length <= ID_LENGTH_MAX &&
    isReplyTopic(topic) &&
    [partition, expiresAtMs].every((each) => Number.isSafeInteger(each) && each >= 0)
  return isValid ? { id, topic, partition, expiresAtMs } : 'invalid'
}

/** Throws if the reply cannot be written as JSON. */
export function replyRecord(
  { id, topic, partition }: ReplyAddress,
  index: number,
  reply: Reply,
): ProducerRecord & { readonly value: string } {
  const headers = { [ID]: id, [INDEX]: String(index) }
  // An error is passed on as well as JSON allows.
  const value = reply.err === undefined ? jsonText(reply) : JSON.stringify(reply)
  return { topic, partition, headers, value }
}

export function requestIdOf(reply: ConsumerRecord): string | undefined {
  return textOf(reply, ID)
}

export function replyIndexOf(reply: ConsumerRecord): number {
  return Number(textOf(reply, INDEX))
}

function textOf(record: ConsumerRecord, header: string): string | undefined {
  return headerValue(record, header)?.toString()
}
