// Requests about configs. The edits use a topic without records, so no value has a side effect.

import { ALTER_CONFIGS } from '../../../../src/wire/kafka/messages/alter-configs.ts'
import { CREATE_TOPICS } from '../../../../src/wire/kafka/messages/create-topics.ts'
import { DELETE_TOPICS } from '../../../../src/wire/kafka/messages/delete-topics.ts'
import { DESCRIBE_CONFIGS } from '../../../../src/wire/kafka/messages/describe-configs.ts'
import { INCREMENTAL_ALTER_CONFIGS } from '../../../../src/wire/kafka/messages/incremental-alter-configs.ts'
import { LIST_CONFIG_RESOURCES } from '../../../../src/wire/kafka/messages/list-config-resources.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import { DEFAULTS, VALUES } from '../../../support/kafka/config-answers.ts'
import { documentedBrokerConfigs, GROUP_RESOURCE } from '../../../support/kafka/config-client.ts'
import { batchOfSize } from '../../../support/kafka/partition.ts'
import { BROKER, type Sequence, TOPIC_RESOURCE } from './sequence.ts'

const NAMES = DEFAULTS.map(([name]) => name)
const TEXTS = [
  '0',
  '1',
  '2',
  '-1',
  '-2',
  '60000',
  '2097152',
  '9223372036854775807',
  '0.5',
  'true',
  'false',
  ' 5 ',
  '',
  'nonsense',
]
/** Kafka checks these against one another in ways that only tiered storage needs. */
const TIERED = /^(remote|local)\./

interface Config {
  readonly name: string
  readonly value: string
}

function anyConfig(run: Sequence): Config {
  const name = run.mostly(
    run.pick(NAMES.filter((each) => !TIERED.test(each))),
    'no.such.config',
    'cleanup.policy',
    'retention.ms',
  )
  const accepted = Object.entries(VALUES[name] ?? {}).flatMap(([text, described]) =>
    described === null ? [] : text,
  )
  const usual = DEFAULTS.find(([each]) => each === name)?.[2] ?? ''
  return {
    name,
    value: run.pick([usual, run.pick([usual, ...accepted]), run.pick(TEXTS)]),
  }
}

export async function configs(run: Sequence): Promise<void> {
  const name = run.configTopic
  const resource = (): { resourceType: number; resourceName: string } => ({
    resourceType: run.mostly(TOPIC_RESOURCE, TOPIC_RESOURCE, 0, 99),
    resourceName: run.mostly(name, name, 'absent', 'a b', ''),
  })
  const topic = { name, numPartitions: 1, replicationFactor: 1 }
  await run.ask(CREATE_TOPICS, {
    topics: [{ ...topic, configs: run.some(2, () => anyConfig(run)) }],
  })
  await run.ask(CREATE_TOPICS, { topics: [topic] })
  await run.settle()
  const unset = { configs: [{ name: 'retention.ms', value: null }] }
  const own = { resourceType: TOPIC_RESOURCE, resourceName: name }
  const validateOnly = true
  await run.ask(CREATE_TOPICS, { topics: [{ ...topic, ...unset, name: 'unset' }], validateOnly })
  await run.ask(ALTER_CONFIGS, { resources: [{ ...own, ...unset }], validateOnly })
  await run.ask(INCREMENTAL_ALTER_CONFIGS, { resources: [{ ...own, ...unset }], validateOnly })
  for (let round = 0; round < 4; round++) {
    const edits = run.some(2, () => ({
      ...anyConfig(run),
      configOperation: run.mostly(run.pick([0, 0, 1]), 2, 3),
    }))
    const resources = [{ ...resource(), configs: edits }]
    const request = {
      resources: run.mostly(resources, resources, [...resources, ...resources]),
      validateOnly: run.chance(0.15),
    }
    await run.settle()
    await (run.chance(0.3)
      ? // Kafka 4.4 may never answer an AlterConfigs that repeats a resource.
        run.ask(ALTER_CONFIGS, { ...request, resources })
      : run.ask(INCREMENTAL_ALTER_CONFIGS, request))
    await run.settle()
    await run.ask(DESCRIBE_CONFIGS, {
      resources: [
        {
          ...resource(),
          configurationKeys: run.mostly(
            null,
            [],
            edits.map((edit) => edit.name),
          ),
        },
      ],
      includeSynonyms: run.chance(0.5),
      includeDocumentation: run.chance(0.2),
    })
  }
  await run.ask(DELETE_TOPICS, { topicNames: [name], timeoutMs: 30_000 }, 5)
  await run.settle()
}

export async function groupConfigs(run: Sequence): Promise<void> {
  const own = { resourceType: GROUP_RESOURCE, resourceName: 'configured' }
  // Kafka 4.4 accepts and describes a value with spaces around it, but then does not list its group.
  const values = [
    ['consumer.session.timeout.ms', ['45000', '050000', '60000', '44999', '60001']],
    ['consumer.heartbeat.interval.ms', ['5000', '+7000', '15000', '4999', '15001']],
  ] as const
  for (let round = 0; round < 40; round++) {
    const resource = run.mostly(own, { ...own, resourceName: '' })
    const edits = run.some(2, () => {
      const [name, texts] = run.pick(values)
      return {
        name: run.mostly(name, 'no.such.config'),
        value: run.mostly(run.pick(texts), ...TEXTS),
        configOperation: run.mostly(run.pick([0, 0, 1]), 2, 3),
      }
    })
    const request = { resources: [{ ...resource, configs: edits }], validateOnly: run.chance(0.15) }
    await (run.chance(0.3)
      ? run.ask(ALTER_CONFIGS, request)
      : run.ask(INCREMENTAL_ALTER_CONFIGS, request))
    await run.settle()
    await run.ask(DESCRIBE_CONFIGS, { resources: [resource], includeSynonyms: run.chance(0.5) })
    await run.ask(LIST_CONFIG_RESOURCES, { resourceTypes: [GROUP_RESOURCE] }, 1)
  }
}

/** Neither broker has a rack. */
export function brokerConfigs(run: Sequence): Promise<unknown> {
  const mapped = documentedBrokerConfigs().filter((name) => name !== 'broker.rack')
  const configurationKeys = [...mapped, 'node.id', 'message.max.bytes']
  const resources = [{ resourceType: 4, resourceName: String(BROKER), configurationKeys }]
  return run.ask(DESCRIBE_CONFIGS, { resources }, 4)
}

/** Batches around the default limit, and around a limit of exactly 1 MiB. */
export async function largestBatch(run: Sequence): Promise<void> {
  for (const [i, configs] of [[], [{ name: 'max.message.bytes', value: '1048576' }]].entries()) {
    const name = run.ownTopics[i]
    await run.ask(CREATE_TOPICS, {
      topics: [{ name, numPartitions: 1, replicationFactor: 1, configs }],
    })
    await run.settle()
    for (const bytes of [1_048_576, 1_048_577, 1_048_588, 1_048_589]) {
      const topicData = [{ name, partitionData: [{ records: [batchOfSize(bytes)] }] }]
      await run.ask(PRODUCE, { acks: -1, timeoutMs: 30_000, topicData }, 9)
    }
  }
}
