// Kafka's command-line tools.

import assert from 'node:assert/strict'
import { type Harness, readAll } from './harness.ts'
import { java } from './install.ts'

/** A client that kept retrying would need at least its default time-out of a minute. */
const REFUSAL_MS_MAX = 45_000

export async function tools(harness: Harness): Promise<void> {
  const { native } = await harness.startCluster()
  await harness.tool('topics', '--create --topic orders --partitions 1 --replication-factor 3')
  await harness.tool('configs', '--alter --topic orders --add-config retention.ms=7200000')
  assert.match(
    await harness.tool('topics', '--describe --topic orders'),
    /PartitionCount: 1\s+ReplicationFactor: 3\s+Configs: .*retention.ms=7200000/,
  )

  await harness.output(
    'console producer',
    harness.toolCommand('console-producer', '--topic orders'),
    'a\nb\nc\n',
  )
  assert.deepEqual(
    (await readAll(native, 'orders')).map(({ value }) => value),
    ['a', 'b', 'c'],
  )
  const consume = '--topic orders --group billing --from-beginning --max-messages 2'
  assert.equal(await harness.tool('console-consumer', consume), 'a\nb')
  assert.match(
    await harness.tool('consumer-groups', '--describe --all-groups'),
    /billing +orders +0 +2 +3 +1 /,
  )
  await harness.tool(
    'consumer-groups',
    '--reset-offsets --group billing --topic orders --shift-by -1 --execute',
  )
  assert.equal(await harness.tool('console-consumer', consume), 'b\nc')

  await descriptions(harness)
  await consumerProtocol(harness)
  await groupConfigs(harness)
  await unsupported(harness)

  await harness.tool('topics', '--delete --topic orders')
  await assert.rejects(native.admin().describeTopic('orders'), { code: 'UNKNOWN_TOPIC' })
}

async function descriptions(harness: Harness): Promise<void> {
  // More than two pages of DescribeTopicPartitions.
  await harness.tool('topics', '--create --topic wide --partitions 4500')
  const described = await harness.tool('topics', '--describe')
  assert.equal(new Set(described.match(/Topic: \w+\s+Partition: \d+\s+Leader: \d/g)).size, 4501)
  assert.doesNotMatch(described, /Elr: N\/A/)
  assert.equal(
    await harness.tool('get-offsets', '--topic orders --time earliest-local'),
    'orders:0:0',
  )
  assert.match(
    await harness.tool('configs', '--describe --broker 1 --all'),
    /transaction.max.timeout.ms=900000/,
  )
  // Needs ListConfigResources.
  assert.equal(await harness.tool('configs', '--describe --entity-type client-metrics'), '')
}

async function consumerProtocol(harness: Harness): Promise<void> {
  const flags =
    '--topic orders --group audit --from-beginning --consumer-property group.protocol=consumer'
  const consumer = harness.start('console consumer', harness.toolCommand('console-consumer', flags))
  await harness.until('the console consumer has read the topic', () => consumer.lines.length >= 3)
  const groups = (more: string): Promise<string> => harness.tool('consumer-groups', more)
  const listed = await groups('--list --type')
  assert.match(listed, /audit +Consumer/)
  assert.match(listed, /billing +Classic/)
  assert.doesNotMatch(await groups('--list --type consumer'), /billing/)
  assert.match(await groups('--describe --group audit --state'), /audit .* uniform +Stable +1/)
  assert.match(
    await groups('--describe --group audit --members --verbose'),
    /console-consumer +1 +2 +orders:0 +2 +orders:0/,
  )
  await harness.stop(consumer, 'SIGTERM')
  assert.deepEqual(consumer.lines, ['a', 'b', 'c'])
  assert.match(await groups('--describe --group audit'), /audit +orders +0 +3 +3 +0 /)
}

async function groupConfigs(harness: Harness): Promise<void> {
  const configs = (more: string): Promise<string> =>
    harness.tool('configs', `--entity-type groups ${more}`)
  await configs('--alter --entity-name later --add-config consumer.session.timeout.ms=50000')
  assert.match(await configs('--describe'), /group later are:\s+consumer.session.timeout.ms=50000/)
  await configs('--alter --entity-name later --delete-config consumer.session.timeout.ms')
  assert.doesNotMatch(await configs('--describe'), /later/)
}

async function unsupported(harness: Harness): Promise<void> {
  const share = 'org.apache.kafka.tools.consumer.ConsoleShareConsumer'
  for (const [name, command, error] of [
    [
      'a share consumer',
      java(share, '--bootstrap-server', harness.brokers, '--topic', 'orders'),
      /UnsupportedVersionException.*share/i,
    ],
    [
      'the Streams protocol',
      java('WordCount', harness.brokers, harness.dir, 'streams'),
      /UnsupportedVersionException.*streams/i,
    ],
  ] as const) {
    const startedAt = performance.now()
    const program = harness.start(name, command)
    program.mayExit = true
    await harness.until(`${name} fails`, () => program.exit !== undefined)
    const elapsedMs = Math.round(performance.now() - startedAt)
    const output = [...program.lines, program.stderr].join('\n')
    const line = output.split('\n').find((each) => error.test(each))
    console.log(`${name} failed after ${elapsedMs} ms: ${line}`)
    assert.match(output, error)
    assert.ok(elapsedMs < REFUSAL_MS_MAX)
  }
}
