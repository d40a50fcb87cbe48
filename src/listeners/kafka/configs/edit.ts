// Turns a client's edits of topic configs into changes of the policy.

import { utf8 } from '../../../base/bytes.ts'
import { EastGuardError, messageOf } from '../../../base/errors.ts'
import { hasRemoteStorage, POLICY_ROWS, type TopicPolicy } from '../../../model/topic/policy.ts'
import { checkPolicy } from '../../../model/topic/policy-check.ts'
import {
  alteredPolicy,
  type StoredChanges,
  type StoredPolicy,
} from '../../../model/topic/stored-policy.ts'
import { impliedValue, topicText } from './describe.ts'
import { TOPIC_CONFIGS, type TopicConfig } from './table.ts'
import { BOOLEAN, CONFIG_TYPE, editList } from './values.ts'

/** Kafka's limit, and the longest string that the protocol can return. */
const VALUE_BYTES_MAX = 32_767
const QUOTED_CHARS_MAX = 100

export type ConfigEdit =
  | { readonly operation: 'delete'; readonly name: string }
  | {
      readonly operation: 'set' | 'append' | 'subtract'
      readonly name: string
      readonly value: string
    }

/**
 * The edits must name distinct configs. `defaults` is the policy that this broker gives a topic of
 * the same shape. Throws INVALID_POLICY.
 */
export function changesOf(
  edits: readonly ConfigEdit[],
  current: StoredPolicy,
  defaults: TopicPolicy,
): StoredChanges {
  checkOperations(edits)
  const keys: Partial<TopicPolicy> = {}
  const texts: Record<string, string> = {}
  const deleted: string[] = []
  for (const edit of edits) {
    const { name } = edit
    const config = TOPIC_CONFIGS.get(name)
    if (edit.operation === 'delete') {
      // MirrorMaker deletes every config that is not set at the source, whatever its release.
      if (config === undefined || topicText(config, current, defaults) === undefined) continue
      Object.assign(keys, restoreDefault(config, defaults))
      deleted.push(name)
      continue
    }
    if (config === undefined) throw invalid(`there is no topic config '${quoted(name)}'`)
    const text =
      edit.operation === 'set'
        ? edit.value
        : editList(listOf(config, current, defaults), edit.operation, edit.value)
    const value = checkedValue(config, text)
    Object.assign(keys, config.effect?.write(value, current))
    texts[name] = text
  }
  const changes = {
    ...keys,
    ...(Object.keys(texts).length > 0 && { kafkaConfigs: texts }),
    ...(deleted.length > 0 && { deletedKafkaConfigs: deleted }),
  }
  const altered = alteredPolicy(current, changes)
  try {
    checkPolicy(altered)
  } catch (error) {
    throw invalid(withKafkaNames(messageOf(error)))
  }
  checkRemoteStorage(current, altered)
  checkLocalRetention(edits, altered, defaults)
  return changes
}

/** Refuses the two switches of Kafka's tiered storage where they would have an effect there. */
function checkRemoteStorage(before: StoredPolicy, after: StoredPolicy): void {
  const isSet = (name: string): boolean =>
    BOOLEAN.normalize(after.kafkaConfigs?.[name] ?? '') === 'true'
  if (hasRemoteStorage(after) && isSet('remote.log.copy.disable')) {
    throw invalid(
      'remote.log.copy.disable cannot be true; set remote.storage.enable to false, which stops uploads and keeps offloaded records readable',
    )
  }
  if (
    hasRemoteStorage(before) &&
    !hasRemoteStorage(after) &&
    isSet('remote.log.delete.on.disable')
  ) {
    throw invalid(
      'remote.log.delete.on.disable cannot be true; disable remote storage without it, and remove offloaded records with DeleteRecords or retention',
    )
  }
}

/**
 * As in Kafka, a local limit must lie within the total one. Other protocols allow it to be higher,
 * which must not keep a client from editing other configs.
 */
function checkLocalRetention(
  edits: readonly ConfigEdit[],
  policy: StoredPolicy,
  defaults: TopicPolicy,
): void {
  if (!hasRemoteStorage(policy)) return
  const limitOf = (name: string): bigint => {
    const config = TOPIC_CONFIGS.get(name) as TopicConfig
    const text = topicText(config, policy, defaults) ?? impliedValue(config, policy) ?? ''
    return BigInt(config.type.normalize(text) ?? text)
  }
  for (const totalName of ['retention.bytes', 'retention.ms']) {
    const localName = `local.${totalName}`
    const names = [totalName, localName, 'remote.storage.enable']
    if (!edits.some(({ name }) => names.includes(name))) continue
    const [local, total] = [limitOf(localName), limitOf(totalName)]
    if (total < 0n || (local !== -1n && local <= total)) continue
    throw invalid(`${localName} is ${local}; -2, or 0 to ${totalName}, ${total}, is allowed`)
  }
}

/** Throws INVALID_POLICY if an edit appends to or subtracts from anything but a list. */
export function checkOperations(edits: readonly ConfigEdit[]): void {
  for (const { operation, name } of edits) {
    const isList = TOPIC_CONFIGS.get(name)?.type.configType === CONFIG_TYPE.LIST
    if (!isList && (operation === 'append' || operation === 'subtract'))
      throw invalid(`${quoted(name)} is not a list, so it can only be set or deleted`)
  }
}

function restoreDefault(
  { name, effect }: TopicConfig,
  defaults: TopicPolicy,
): Partial<TopicPolicy> {
  const { segmentMs, segmentMsMode = 'exact', retentionBytes, maxMessageBytes } = defaults
  if (name === 'max.message.bytes') return { maxMessageBytes }
  if (name === 'segment.ms') return { segmentMs, segmentMsMode }
  // The share of a partition is rounded.
  if (name === 'retention.bytes') return { retentionBytes }
  return effect?.write(effect.read(defaults), defaults) ?? {}
}

function listOf(config: TopicConfig, current: StoredPolicy, defaults: TopicPolicy): string {
  return topicText(config, current, defaults) ?? impliedValue(config, defaults) ?? ''
}

function checkedValue({ name, type }: TopicConfig, text: string): string {
  if (utf8(text).length > VALUE_BYTES_MAX)
    throw invalid(`${name} is longer than ${VALUE_BYTES_MAX} bytes`)
  const value = type.normalize(text)
  if (value === undefined) throw invalid(`${name} is '${quoted(text)}'; ${type.allowed} is allowed`)
  return value
}

function quoted(text: string): string {
  return text.length > QUOTED_CHARS_MAX ? `${text.slice(0, QUOTED_CHARS_MAX)}...` : text
}

function withKafkaNames(message: string): string {
  return message.replace(
    /\w+/g,
    (word) => POLICY_ROWS.find(({ name }) => name === word)?.kafka ?? word,
  )
}

function invalid(message: string): EastGuardError {
  return new EastGuardError('INVALID_POLICY', message)
}
