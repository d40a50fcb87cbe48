// The part that AlterConfigs and IncrementalAlterConfigs have in common.

import { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import { checkTopicName, isSystemTopic } from '../../model/topic/name.ts'
import type { StoredPolicy } from '../../model/topic/stored-policy.ts'
import { type ConfigEdit, changesOf, checkOperations } from './configs/edit.ts'
import { alterGroup } from './configs/group.ts'
import { needsOwnRanges, withRetentionScope } from './configs/partition-limit.ts'
import { configFailure, type Failure } from './errors.ts'
import type { KafkaClientSession } from './handler.ts'
import { distinct, mapInChunks } from './items.ts'
import { defaultsFor, RESOURCE_TYPE } from './topic-configs.ts'

/** Of the concurrent edits of a topic, one succeeds and the others are computed again. */
const ATTEMPTS_MAX = 20
const NOT_ALTERABLE =
  'only topic and group configs can be altered; configure brokers in eastguard.yaml'
const BROKER_THROTTLES: ReadonlySet<string> = new Set([
  'leader.replication.throttled.rate',
  'follower.replication.throttled.rate',
  'replica.alter.log.dirs.io.max.bytes.per.second',
])

interface ResourceId {
  readonly resourceType: number
  readonly resourceName: string
}

interface Resource<Config> extends ResourceId {
  readonly configs: readonly Config[]
}

/** `editsOf` may throw the result of `invalidRequest`. */
export function alterResources<Config extends { readonly name: string }>(
  session: KafkaClientSession,
  request: { readonly resources: readonly Resource<Config>[]; readonly validateOnly: boolean },
  editsOf: (configs: readonly Config[], resourceType: number) => readonly ConfigEdit[],
): Promise<(ResourceId & Partial<Failure>)[]> {
  const keyOf = (each: ResourceId): string => `${each.resourceType} ${each.resourceName}`
  const counts = new Map<string, number>()
  for (const key of request.resources.map(keyOf)) counts.set(key, (counts.get(key) ?? 0) + 1)
  return mapInChunks(session, request.resources, async ({ configs, ...resource }) => {
    try {
      if (counts.get(keyOf(resource)) !== 1)
        throw invalidRequest('the request names this resource more than once')
      if (distinct(configs, ({ name }) => name).length < configs.length)
        throw invalidRequest('the request names a config more than once')
      const { resourceType: type, resourceName: name } = resource
      if (type === RESOURCE_TYPE.TOPIC)
        await alterTopic(session, name, editsOf(configs, type), request.validateOnly)
      else if (type === RESOURCE_TYPE.GROUP)
        await alterGroup(session, name, editsOf(configs, type), request.validateOnly)
      else if (type === RESOURCE_TYPE.BROKER) checkBrokerEdits(editsOf(configs, type))
      else throw invalidRequest(NOT_ALTERABLE)
      return resource
    } catch (error) {
      return { ...resource, ...configFailure(error) }
    }
  })
}

/** kafka-reassign-partitions.sh deletes the throttles after every reassignment. None is ever set. */
function checkBrokerEdits(edits: readonly ConfigEdit[]): void {
  if (edits.length === 0 || edits.some(({ name }) => !BROKER_THROTTLES.has(name)))
    throw invalidRequest(NOT_ALTERABLE)
  if (edits.some(({ operation }) => operation !== 'delete'))
    throw invalidRequest('the brokers limit the rate of their own copying; leave out --throttle')
}

async function alterTopic(
  session: KafkaClientSession,
  name: string,
  edits: readonly ConfigEdit[],
  validateOnly: boolean,
): Promise<void> {
  const { broker, context } = session
  // Kafka checks the operations, then the name, then the values.
  checkOperations(edits)
  if (name === '') throw invalidRequest('the topic name is empty')
  checkTopicName(name)
  for (let attempt = 1; ; attempt++) {
    const policy = await policyOf(session, name, edits)
    const edited = changesOf(edits, policy, defaultsFor(session, policy))
    const changes = withRetentionScope(edited, policy)
    const separates = !isSystemTopic(name) && needsOwnRanges(session, changes, policy)
    try {
      if (validateOnly) await broker.topics.checkAlter(context, { name }, changes)
      else await broker.topics.alter(context, { name }, changes, policy, separates)
      return
    } catch (error) {
      if (!hasCode(error, 'METADATA_CONFLICT') || attempt === ATTEMPTS_MAX) throw error
    }
  }
}

async function policyOf(
  { broker, context }: KafkaClientSession,
  name: string,
  edits: readonly ConfigEdit[],
): Promise<StoredPolicy> {
  try {
    return (await broker.topics.route(context, { name })).policy
  } catch (error) {
    // Kafka reports an invalid config before an unknown topic.
    if (hasCode(error, 'UNKNOWN_TOPIC')) {
      const defaults = broker.topics.resolvePolicy(context, {})
      changesOf(edits, defaults, defaults)
    }
    throw error
  }
}

export function invalidRequest(message: string): EastGuardError {
  return new EastGuardError('INVALID_ARGUMENT', message)
}
