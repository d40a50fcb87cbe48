// A listener of Apache Kafka with TLS and the logins of test/support/deployment.ts.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { brokerKeystore } from '../../test/support/deployment.ts'
import { PASSWORD } from '../../test/support/secure-config.ts'
import type { KafkaProperties } from './kafka-node.ts'
import { HOST } from './servers.ts'

interface KafkaLogins {
  readonly formatFlags: readonly string[]
  /** The brokers use the plain port `client` between them. */
  properties(ports: Readonly<Record<'client' | 'secure' | 'controller', number>>): KafkaProperties
}

export function kafkaLogins(dir: string, users: readonly string[]): KafkaLogins {
  const keystore = join(dir, 'keystore.pem')
  writeFileSync(keystore, brokerKeystore())
  const passwords = users.map((user) => `user_${user}="${PASSWORD}"`)
  const formatFlags = users.flatMap((user) => [
    '--add-scram',
    `SCRAM-SHA-256=[name=${user},password=${PASSWORD}]`,
  ])
  return {
    formatFlags,
    properties: ({ client, secure, controller }) => ({
      listeners: `PLAINTEXT://${HOST}:${client},SASL_SSL://${HOST}:${secure},CONTROLLER://${HOST}:${controller}`,
      'listener.security.protocol.map':
        'PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT',
      'ssl.keystore.type': 'PEM',
      'ssl.keystore.location': keystore,
      'sasl.enabled.mechanisms': 'SCRAM-SHA-256,PLAIN',
      'listener.name.sasl_ssl.plain.sasl.jaas.config': `org.apache.kafka.common.security.plain.PlainLoginModule required ${passwords.join(' ')};`,
      'listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config':
        'org.apache.kafka.common.security.scram.ScramLoginModule required;',
    }),
  }
}
