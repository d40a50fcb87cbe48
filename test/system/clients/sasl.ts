// kcat and the Java client over SASL_SSL, with a user and ACLs created by Kafka's own tools.

import assert from 'node:assert/strict'
import { PASSWORD, secureConfig } from '../../support/secure-config.ts'
import type { Harness } from './harness.ts'
import { kcat } from './install.ts'

export async function sasl(harness: Harness): Promise<void> {
  const { config, client } = await secureConfig(harness.dir)
  const { native } = await harness.startCluster({ config, client })
  await native.admin().createTopic('orders', { policy: { partitions: 1 } })
  const javaLogin = (user: string, mechanism: string, module: string): string =>
    harness.properties(user, {
      'security.protocol': 'SASL_SSL',
      'ssl.truststore.type': 'PEM',
      'ssl.truststore.location': config.tls_ca_file,
      'sasl.mechanism': mechanism,
      'sasl.jaas.config': `org.apache.kafka.common.security.${module} required username="${user}" password="${PASSWORD}";`,
    })
  const asAdmin = ['--command-config', javaLogin('admin', 'PLAIN', 'plain.PlainLoginModule')]
  const asBilling = javaLogin('billing', 'SCRAM-SHA-512', 'scram.ScramLoginModule')
  const runKcat = (
    user: string,
    mechanism: string,
    flags: string,
    input?: string,
  ): Promise<string> => {
    const login = harness.properties('kcat', {
      'security.protocol': 'SASL_SSL',
      'ssl.ca.location': config.tls_ca_file,
      'sasl.mechanism': mechanism,
      'sasl.username': user,
      'sasl.password': PASSWORD,
    })
    return harness.output(
      'kcat',
      kcat('-F', login, '-b', harness.brokers, '-t', 'orders', ...flags.split(' ')),
      input,
    )
  }

  await assert.rejects(runKcat('unknown', 'SCRAM-SHA-256', '-L'), /SASL authentication error/)
  await harness.tool(
    'configs',
    `--alter --user billing --add-config SCRAM-SHA-512=[password=${PASSWORD}]`,
    ...asAdmin,
  )
  await native.access().setQuota('billing', { produceBytesPerSecond: 500_000 })
  assert.match(
    await harness.tool('configs', '--describe --user billing', ...asAdmin),
    /producer_byte_rate=500000\.0\n.*SCRAM-SHA-512=iterations=4096/,
  )
  const principal = '--allow-principal User:billing --topic orders'
  await harness.tool(
    'acls',
    `--add ${principal} --producer --idempotent --consumer --group billing`,
    ...asAdmin,
  )

  await runKcat('billing', 'SCRAM-SHA-512', '-P', 'kcat\n')
  await harness.output(
    'console producer',
    harness.toolCommand('console-producer', '--topic orders --producer.config', asBilling),
    'java\n',
  )
  assert.equal(await runKcat('billing', 'PLAIN', '-C -e'), 'kcat\njava')
  assert.equal(await runKcat('admin', 'SCRAM-SHA-256', '-C -e'), 'kcat\njava')
  const consume = '--topic orders --group billing --from-beginning --max-messages 2'
  assert.equal(
    await harness.tool('console-consumer', consume, '--consumer.config', asBilling),
    'kcat\njava',
  )

  await harness.tool('acls', `--remove --force ${principal} --operation Write`, ...asAdmin)
  await assert.rejects(
    runKcat('billing', 'SCRAM-SHA-512', '-P', 'denied\n'),
    /Topic authorization failed/,
  )
}
