// Ties a topic's name to the schemas of its keys and values.

import { checkTopicName } from '../model/topic/name.ts'
import { checkedJson, checkedKey } from './schema-serdes.ts'
import { stringSerde } from './serialization.ts'
import { isSerde } from './topic-definition.ts'
import type { TopicDefinition, TopicSerde } from './types.ts'
import { invalidType, objectArgument, topicArgument } from './validation/arguments.ts'
import { checkNames } from './validation/names.ts'
import { isStandardSchema, type StandardSchema } from './validators.ts'

type Format = StandardSchema<unknown> | TopicSerde<never, unknown>

type Output<F> =
  F extends StandardSchema<infer T> ? T : F extends TopicSerde<never, infer T> ? T : never

/** A schema that declares no input type takes its output. */
type Input<F> = F extends { readonly '~standard': { readonly types?: infer Types } }
  ? NonNullable<Types> extends { readonly input: infer T }
    ? T
    : Output<F>
  : F extends TopicSerde<infer T, unknown>
    ? T
    : never

/**
 * The result stands for the topic's name in producers, consumers, pipelines and tables. `key` and
 * `value` are each a Standard Schema or a serializer. Keys are strings by default.
 *
 * It does not create the topic. Throws INVALID_ARGUMENT or INVALID_TOPIC_NAME.
 */
export function defineTopic<Value extends Format, Key extends Format = TopicSerde<string, string>>(
  name: string,
  formats: { readonly key?: Key; readonly value: Value },
): TopicDefinition<Output<Key>, Output<Value>, Input<Key>, Input<Value>>
export function defineTopic(name: string, formats: unknown): TopicDefinition {
  checkTopicName(topicArgument(name))
  const input = objectArgument("defineTopic's second argument", formats)
  checkNames('defineTopic', input, ['key', 'value'])
  return Object.freeze({
    name,
    // An undefined key is refused, because a cycle of imports gives that for a schema.
    key: 'key' in input ? serdeOf('key', input['key'], checkedKey) : stringSerde(),
    value: serdeOf('value', input['value'], checkedJson),
  })
}

function serdeOf(
  what: string,
  format: unknown,
  ofSchema: (schema: StandardSchema<unknown>) => TopicSerde<never, unknown>,
): TopicSerde<never, unknown> {
  if (isSerde(format)) return format
  if (isStandardSchema(format)) return ofSchema(format)
  const needed = 'a Standard Schema, or an object with serialize and deserialize methods, is needed'
  throw invalidType(`the ${what} of defineTopic`, format, needed)
}
