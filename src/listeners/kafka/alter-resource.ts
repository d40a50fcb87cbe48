// The part that AlterConfigs and IncrementalAlterConfigs have in common.

import { checkSystemPolicy } from '../../model/topic/system-policy.ts'
import { type Failure, failure, failureOf } from './errors.ts'
import type { KafkaClientSession } from './handler.ts'
import { type ConfigEntry, defaultsFor, parseConfigs, RESOURCE_TYPE } from './topic-configs.ts'

interface Resource {
  readonly resourceType: number
  readonly resourceName: string
}

export async function alterResource(
  session: KafkaClientSession,
  resource: Resource,
  entries: readonly ConfigEntry[],
  validateOnly: boolean,
): Promise<Resource & Partial<Failure>> {
  if (resource.resourceType !== RESOURCE_TYPE.TOPIC) {
    return {
      ...resource,
      ...failure(
        'INVALID_REQUEST',
        'only topic configs can be altered; configure brokers in eastguard.yaml',
      ),
    }
  }
  const { broker, context } = session
  const ref = { name: resource.resourceName }
  try {
    const { policy } = await broker.topics.route(context, ref)
    const changes = parseConfigs(entries, policy, defaultsFor(session, policy))
    if (validateOnly) checkSystemPolicy(ref.name, changes)
    else await broker.topics.alter(context, ref, changes)
    return resource
  } catch (error) {
    return { ...resource, ...failureOf(error, 'REQUEST_TIMED_OUT') }
  }
}
