// The options of the server and the proxy with their defaults filled in and their bounds checked.

import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import { groupSettings } from '../../client/group/settings.ts'
import { CONCURRENCY_MAX, runSettings } from '../../client/run/settings.ts'
import { type Fields, invalidArgument, optionalObject } from '../../client/validation/arguments.ts'
import { checkOptions, milliseconds, text, whole } from '../../client/validation/options.ts'
import { topicNameFault } from '../../model/topic/name.ts'
import type { EastGuardProxyOptions, EastGuardServerOptions } from './api.ts'
import { isReplyTopic, REPLY_TOPIC_PREFIX } from './messages.ts'

type Filled<Options, Optional extends keyof Options = never> = Required<Omit<Options, Optional>> & {
  readonly [Name in Optional]?: Options[Name] | undefined
}

export type ServerSettings = Filled<EastGuardServerOptions>
export type ProxySettings = Filled<EastGuardProxyOptions, 'replyTopic'>

/** The SDK validates the contents of these. */
const PASSED_ON = z.unknown().optional()
const SHARED = { client: PASSED_ON, closeTimeoutMs: milliseconds(1).default(20_000) }

const SERVER = z.object({
  ...SHARED,
  group: text(),
  consumer: PASSED_ON,
  events: PASSED_ON,
  requests: PASSED_ON,
})

const REQUESTS = z.object({ concurrency: whole(1, CONCURRENCY_MAX).default(100) })

const PROXY = z.object({
  ...SHARED,
  replyTopic: text()
    .refine(isReplyTopic, `a topic name that starts with '${REPLY_TOPIC_PREFIX}' is needed`)
    .optional(),
  timeoutMs: milliseconds(1).default(30_000),
  maxPendingRequests: whole(1, 1_000_000).default(10_000),
  producer: PASSED_ON,
})

/** The SDK's options that the transport sets itself, or that would end or break it. */
const RESERVED = {
  consumer: [
    'group',
    'topic',
    'topics',
    'pattern',
    'autoCommit',
    'stopAtEnd',
    'idleTimeoutMs',
    'signal',
    'keyDeserializer',
  ],
  events: ['eachRecord', 'eachBatch'],
  producer: ['transactionalId', 'transactionTimeoutMs', 'keySerializer'],
}

/** Throws INVALID_ARGUMENT. */
export function serverSettings(options: unknown): ServerSettings {
  const given = checkOptions('EastGuardServer', SERVER, options)
  const consumer = withoutReserved('consumer', given.consumer)
  const events = withoutReserved('events', given.events)
  // The topics are not known yet, and a server without event handlers would never check these.
  const reading = groupSettings({ ...consumer, group: given.group, pattern: /^$/ })
  runSettings({ ...events, eachRecord: () => {} }, reading)
  const requests = checkOptions('requests', REQUESTS, given.requests)
  return { ...given, client: optionalObject('client', given.client), consumer, events, requests }
}

/** Throws INVALID_ARGUMENT. */
export function proxySettings(options: unknown): ProxySettings {
  const given = checkOptions('EastGuardProxy', PROXY, options)
  const producer = withoutReserved('producer', given.producer)
  return { ...given, client: optionalObject('client', given.client), producer }
}

/** Throws INVALID_ARGUMENT for a pattern that cannot name a topic. */
export function topicOf(pattern: unknown, remedy: string = ''): string {
  const fault = typeof pattern === 'string' ? topicNameFault(pattern) : 'it is not a string'
  if (fault === undefined) return pattern as string
  const rule = `a topic name such as 'orders.created' is needed (${fault})${remedy}`
  throw invalidArgument('the pattern', pattern, rule)
}

function withoutReserved(owner: keyof typeof RESERVED, input: unknown): Fields {
  const options = optionalObject(owner, input)
  const name = RESERVED[owner].find((each) => each in options)
  if (name === undefined) return options
  throw new EastGuardError('INVALID_ARGUMENT', `the NestJS transport has no '${owner}.${name}'`, {
    hint: 'leave it out, or use the SDK directly for this work',
  })
}
