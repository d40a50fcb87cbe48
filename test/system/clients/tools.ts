// Kafka's command-line tools.

import assert from 'node:assert/strict'
import { type Harness, readAll } from './harness.ts'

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

  const unsupported = harness.start(
    'console consumer',
    harness.toolCommand(
      'console-consumer',
      `${consume} --consumer-property group.protocol=consumer`,
    ),
  )
  await harness.stop(unsupported)
  assert.match(unsupported.stderr, /UnsupportedVersionException/)

  await harness.tool('topics', '--delete --topic orders')
  await assert.rejects(native.admin().describeTopic('orders'), { code: 'UNKNOWN_TOPIC' })
}
