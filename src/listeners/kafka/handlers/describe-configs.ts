import { EastGuardError } from '../../../base/errors.ts'
import { DESCRIBE_CONFIGS } from '../../../wire/kafka/messages/describe-configs.ts'
import type { Item, RequestOf } from '../../../wire/kafka/schema.ts'
import { Brokers } from '../brokers.ts'
import { failureOf } from '../errors.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { distinct, mapInChunks } from '../items.ts'
import {
  CONFIG_SOURCE,
  type DescribedConfig,
  defaultsFor,
  formatConfigs,
  RESOURCE_TYPE,
} from '../topic-configs.ts'

type Resource = Item<RequestOf<typeof DESCRIBE_CONFIGS>['resources']>

/** The Kafka release whose API versions are closest. Some web consoles choose features by it. */
const PROTOCOL_VERSION = '3.7'

export const describeConfigs: Handler = handler(DESCRIBE_CONFIGS, async (request, session) => {
  const resources = distinct(
    request.resources,
    (each) => `${each.resourceType} ${each.resourceName}`,
  )
  const results = await mapInChunks(session, resources, async (resource) => {
    const requested = new Set(resource.configurationKeys)
    try {
      const configs = (await configsOf(session, resource))
        .filter(({ name }) => requested.size === 0 || requested.has(name))
        .map((config) => ({
          ...config,
          readOnly: resource.resourceType !== RESOURCE_TYPE.TOPIC,
          isDefault: config.configSource === CONFIG_SOURCE.DEFAULT,
          synonyms: request.includeSynonyms ? [{ ...config, source: config.configSource }] : [],
        }))
      return { ...resource, configs }
    } catch (error) {
      return { ...resource, ...failureOf(error, 'REQUEST_TIMED_OUT') }
    }
  })
  return { results }
})

async function configsOf(
  session: KafkaClientSession,
  { resourceType, resourceName: name }: Resource,
): Promise<DescribedConfig[]> {
  const { broker, context, settings } = session
  if (resourceType === RESOURCE_TYPE.TOPIC) {
    const { policy } = await broker.topics.route(context, { name })
    return formatConfigs(policy, defaultsFor(session, policy))
  }
  if (resourceType !== RESOURCE_TYPE.BROKER)
    throw new EastGuardError('INVALID_ARGUMENT', 'only topics and brokers have configs')
  // The empty name asks for cluster-wide dynamic configs, of which there are none.
  if (name === '') return []
  const id = new Brokers(session).controllerId
  if (name !== String(id))
    throw new EastGuardError('INVALID_ARGUMENT', `this is broker ${id}, not '${name}'`)
  const defaults = broker.topics.resolvePolicy(context, {})
  return Object.entries({
    'auto.create.topics.enable': settings.autoCreateTopics,
    'broker.id': id,
    'default.replication.factor': defaults.replicationFactor,
    'delete.topic.enable': true,
    'inter.broker.protocol.version': PROTOCOL_VERSION,
    'log.retention.ms': defaults.retentionMs,
    'log.roll.ms': defaults.segmentMs,
    'log.segment.bytes': defaults.segmentBytes,
    'message.max.bytes': defaults.maxMessageBytes,
    'min.insync.replicas': defaults.minInsyncReplicas,
    'num.partitions': defaults.partitions,
    'socket.request.max.bytes': settings.requestBytesMax,
  }).map(([key, value]) => ({
    name: key,
    value: String(value),
    configSource: CONFIG_SOURCE.STATIC_BROKER,
  }))
}
