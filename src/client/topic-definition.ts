// Replaces the topic definitions in options by names and serializers. A definition is known by its
// shape, because it may come from another copy of the package.

import { assert } from '../base/assert.ts'
import { EastGuardError } from '../base/errors.ts'
import type { AsyncDeserializer } from './serialization.ts'
import type { TopicDefinition, TopicSerde } from './types.ts'
import { type Fields, hasFields, optionalObject } from './validation/arguments.ts'

type AnySerde = TopicSerde<unknown, unknown>
type AnyDefinition = TopicDefinition<unknown, unknown, unknown, unknown>
type AnyDeserializer = AsyncDeserializer<unknown>

export function isSerde(value: unknown): value is AnySerde {
  return (
    hasFields(value) &&
    typeof value['serialize'] === 'function' &&
    typeof value['deserialize'] === 'function'
  )
}

export function isDefinition(topic: unknown): topic is AnyDefinition {
  return (
    hasFields(topic) &&
    typeof topic['name'] === 'string' &&
    isSerde(topic['key']) &&
    isSerde(topic['value'])
  )
}

/** Returns anything but a definition as it is. */
export function nameOf<T>(topic: T | TopicDefinition): T | string {
  return isDefinition(topic) ? topic.name : (topic as T)
}

/** The deserializer of a consumer of several defined topics. */
class DeserializersByTopic {
  readonly byName: ReadonlyMap<string, AnyDeserializer>

  constructor(definitions: readonly AnyDefinition[], part: 'key' | 'value') {
    this.byName = new Map(definitions.map((each) => [each.name, each[part]]))
  }

  deserialize(): void {
    assert(false, 'deserializerFor chooses the deserializer of the topic')
  }
}

export function deserializerFor(
  deserializer: AnyDeserializer | undefined,
  topic: string,
): AnyDeserializer | undefined {
  return deserializer instanceof DeserializersByTopic
    ? deserializer.byName.get(topic)
    : deserializer
}

/** For the options of a consumer. Throws INVALID_ARGUMENT. */
export function forReading(options: unknown): unknown {
  if (!hasFields(options)) return options
  const { topic, topics } = options
  if (isDefinition(topic))
    return { ...withSerdes(options, deserializersOf(topic)), topic: topic.name }
  if (!Array.isArray(topics) || !topics.some(isDefinition)) return options
  if (!topics.every(isDefinition))
    throw invalid('topics mixes names and definitions; use defineTopic for each topic')
  const names = topics.map(({ name }) => name)
  if (new Set(names).size < new Set(topics).size)
    throw invalid('topics has two definitions of one topic; leave one out')
  const deserializers = {
    keyDeserializer: new DeserializersByTopic(topics, 'key'),
    valueDeserializer: new DeserializersByTopic(topics, 'value'),
  }
  return { ...withSerdes(options, deserializers), topics: names }
}

/** For the output of a pipeline. Throws INVALID_ARGUMENT. */
export function forWriting(options: unknown): unknown {
  if (!hasFields(options) || !isDefinition(options['topic'])) return options
  const { name, key, value } = options['topic']
  return { ...withSerdes(options, { keySerializer: key, valueSerializer: value }), topic: name }
}

/** Throws INVALID_ARGUMENT. */
export function forTable(topic: unknown, options: unknown): unknown {
  if (!isDefinition(topic)) return options
  const given = optionalObject('the options argument of table', options)
  return withSerdes(given, { keySerializer: topic.key, ...deserializersOf(topic) })
}

/** Throws INVALID_ARGUMENT. */
export function forSearch(options: unknown): unknown {
  if (!hasFields(options) || !isDefinition(options['topic'])) return options
  return { ...(forTable(options['topic'], options) as Fields), topic: options['topic'].name }
}

function deserializersOf({ key, value }: AnyDefinition): Fields {
  return { keyDeserializer: key, valueDeserializer: value }
}

function withSerdes(options: Fields, serdes: Fields): Fields {
  const taken = Object.keys(serdes).find((name) => options[name] !== undefined)
  if (taken === undefined) return { ...options, ...serdes }
  throw invalid(`a topic's definition sets ${taken}; leave it out, or give the topic's name`)
}

function invalid(message: string): EastGuardError {
  return new EastGuardError('INVALID_ARGUMENT', message)
}
