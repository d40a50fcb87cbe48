// Shorthand for Kafka's config requests about one topic or group.

import { readFileSync } from 'node:fs'
import { ALTER_CONFIGS } from '../../../src/wire/kafka/messages/alter-configs.ts'
import { CREATE_TOPICS } from '../../../src/wire/kafka/messages/create-topics.ts'
import { DESCRIBE_CONFIGS } from '../../../src/wire/kafka/messages/describe-configs.ts'
import { INCREMENTAL_ALTER_CONFIGS } from '../../../src/wire/kafka/messages/incremental-alter-configs.ts'
import type { Decoded, Encodable, Item } from '../../../src/wire/kafka/schema.ts'
import { first } from './partition.ts'
import type { RawClient } from './raw-client.ts'

export const [SET, DELETE, APPEND, SUBTRACT] = [0, 1, 2, 3] as const
export const GROUP_RESOURCE = 32
/** The sources of values that are set on a topic and on a group. */
const OWN_SOURCES = [1, 8]

export type Edit = readonly [operation: number, name: string, value?: string | null]
type Values = Readonly<Record<string, string | null>>
type Created = Item<Decoded<typeof CREATE_TOPICS.response>['topics']>
type Described = Item<Decoded<typeof DESCRIBE_CONFIGS.response>['results']>

export class ConfigClient {
  private readonly client: Pick<RawClient, 'call'>
  private readonly resource: { readonly resourceType: number; readonly resourceName: string }

  constructor(
    client: Pick<RawClient, 'call'>,
    resourceName: string = 't',
    resourceType: number = 2,
  ) {
    this.client = client
    this.resource = { resourceType, resourceName }
  }

  async create(values: Values = {}, replicationFactor: number = 3): Promise<Created> {
    const name = this.resource.resourceName
    const topics = [{ name, numPartitions: 3, replicationFactor, configs: listOf(values) }]
    return first((await this.client.call(CREATE_TOPICS, { topics })).topics)
  }

  /** Returns the error code. */
  async edit(edits: readonly Edit[], validateOnly: boolean = false): Promise<number> {
    const configs = edits.map(([configOperation, name, value = null]) => ({
      configOperation,
      name,
      value,
    }))
    const request = { resources: [{ ...this.resource, configs }], validateOnly }
    return first((await this.client.call(INCREMENTAL_ALTER_CONFIGS, request)).responses).errorCode
  }

  /** Returns the error code. */
  async replace(values: Values, validateOnly: boolean = false): Promise<number> {
    const request = { resources: [{ ...this.resource, configs: listOf(values) }], validateOnly }
    return first((await this.client.call(ALTER_CONFIGS, request)).responses).errorCode
  }

  async describe(options: Encodable<typeof DESCRIBE_CONFIGS.request> = {}): Promise<Described> {
    const request = { resources: [this.resource], ...options }
    return first((await this.client.call(DESCRIBE_CONFIGS, request)).results)
  }

  /** The configs that are described as set on the resource. */
  async explicit(): Promise<Values> {
    return explicitIn((await this.describe()).configs)
  }
}

export function explicitIn(configs: Created['configs']): Values {
  const set = (configs ?? []).filter(({ configSource }) => OWN_SOURCES.includes(configSource))
  return Object.fromEntries(set.map(({ name, value }) => [name, value]))
}

/** The Kafka names in the manual's table of broker configs. */
export function documentedBrokerConfigs(): string[] {
  const [, rest = ''] = readFileSync('docs/reference/kafka-configs.md', 'utf8').split(
    '## Broker configs',
  )
  const cells = rest.split('\n## ')[0]?.match(/^\| `[^|]+/gm) ?? []
  return cells.join().match(/[a-z.]+/g) ?? []
}

function listOf(values: Values): { name: string; value: string | null }[] {
  return Object.entries(values).map(([name, value]) => ({ name, value }))
}
