import { EastGuardError } from '../../../base/errors.ts'
import { checkTopicName } from '../../../model/topic/name.ts'
import { DESCRIBE_CONFIGS } from '../../../wire/kafka/messages/describe-configs.ts'
import type { Item, RequestOf, ResponseOf } from '../../../wire/kafka/schema.ts'
import { Brokers } from '../brokers.ts'
import { describeBroker } from '../configs/broker.ts'
import { CONFIG_SOURCE, type DescribedConfig, describeTopic } from '../configs/describe.ts'
import { describeGroup } from '../configs/group.ts'
import { configFailure } from '../errors.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { mapInChunks } from '../items.ts'
import { defaultsFor, RESOURCE_TYPE } from '../topic-configs.ts'

type Request = RequestOf<typeof DESCRIBE_CONFIGS>
type Resource = Item<Request['resources']>
type Result = Item<ResponseOf<typeof DESCRIBE_CONFIGS>['results']>

export const describeConfigs: Handler = handler(DESCRIBE_CONFIGS, async (request, session) => {
  const builders = await mapInChunks(session, merged(request.resources), async (resource) => {
    try {
      const describe = await lookUp(session, resource)
      return (): Result => resultOf(request, resource, describe())
    } catch (error) {
      const failed = configFailure(error)
      return (): Result => ({ ...resource, ...failed })
    }
  })
  // Stored texts can make a response much larger than its request.
  return async () => ({ results: await mapInChunks(session, builders, async (build) => build()) })
})

/** Answers a repeated resource once, so that a small request cannot cause a huge response. */
function merged(resources: readonly Resource[]): Resource[] {
  const groups = new Map<string, [Resource, ...Resource[]]>()
  for (const resource of resources) {
    const id = `${resource.resourceType} ${resource.resourceName}`
    if (groups.get(id)?.push(resource) === undefined) groups.set(id, [resource])
  }
  return Array.from(groups.values(), (group) => {
    const lists = group.map(({ configurationKeys }) => configurationKeys ?? [])
    const wantsAll = lists.some((keys) => keys.length === 0)
    return { ...group[0], configurationKeys: wantsAll ? null : lists.flat() }
  })
}

function resultOf(
  { includeSynonyms, includeDocumentation }: Request,
  resource: Resource,
  all: readonly DescribedConfig[],
): Result {
  const requested = new Set(resource.configurationKeys)
  const configs = all
    .filter(({ name }) => requested.size === 0 || requested.has(name))
    .map(({ name, value, configSource, configType, synonyms, documentation }) => ({
      name,
      value,
      configSource,
      configType,
      readOnly: resource.resourceType === RESOURCE_TYPE.BROKER,
      isDefault: configSource === CONFIG_SOURCE.DEFAULT,
      synonyms: includeSynonyms ? synonyms : undefined,
      documentation: includeDocumentation ? documentation : null,
    }))
  return { ...resource, configs }
}

async function lookUp(
  session: KafkaClientSession,
  { resourceType, resourceName: name }: Resource,
): Promise<() => DescribedConfig[]> {
  if (resourceType === RESOURCE_TYPE.TOPIC) {
    checkTopicName(name)
    const { policy } = await session.broker.topics.route(session.context, { name })
    const defaults = defaultsFor(session, policy)
    return () => describeTopic(policy, defaults)
  }
  if (resourceType === RESOURCE_TYPE.GROUP) {
    const config = await session.broker.groupConfigs.describe(session.context, name)
    return () => describeGroup(session.settings, config)
  }
  if (resourceType !== RESOURCE_TYPE.BROKER)
    throw new EastGuardError('INVALID_ARGUMENT', 'only topics, groups and brokers have configs')
  // The empty name asks for cluster-wide dynamic configs, of which there are none.
  if (name === '') return () => []
  const brokers = new Brokers(session)
  const id = brokers.ownId
  if (name !== String(id))
    throw new EastGuardError('INVALID_ARGUMENT', `this is broker ${id}, not '${name}'`)
  const configs = describeBroker(session, brokers.node(session.broker.identity.nodeId))
  return () => configs
}
