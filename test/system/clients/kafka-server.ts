// A single node of Apache Kafka on loopback, installed from Maven on first use.

import { mkdtempSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { install } from '../../../bench/peers/install.ts'
import { type KafkaProperties, prepareKafkaNode } from '../../../bench/peers/kafka-node.ts'
import { HOST } from '../../../bench/peers/servers.ts'
import { requestFrame } from '../../../src/sim/combined/kafka-client.ts'
import { API_VERSIONS } from '../../../src/wire/kafka/messages/api-versions.ts'
import type { Harness, Program } from './harness.ts'
import { CHEAP_JVM } from './install.ts'

export interface KafkaServer {
  /** The value of bootstrap.servers. */
  readonly address: string
  readonly program: Program
}

/** Resolves when the broker serves requests. It is killed when the harness ends. */
export async function startKafkaServer(
  harness: Harness,
  overrides: KafkaProperties = {},
): Promise<KafkaServer> {
  install('kafka')
  const ports = { client: await harness.ports.take(), controller: await harness.ports.take() }
  const args = await prepareKafkaNode(mkdtempSync(join(harness.dir, 'kafka-')), 0, [ports], {
    // As EastGuard's first broker.
    'node.id': 1,
    'controller.quorum.voters': `1@${HOST}:${ports.controller}`,
    'transaction.state.log.replication.factor': 1,
    'transaction.state.log.min.isr': 1,
    'log.cleaner.dedupe.buffer.size': 2 ** 23,
    // A busy machine must not fence the only broker.
    'broker.session.timeout.ms': 120_000,
    ...overrides,
  })
  const program = harness.start('Apache Kafka', ['java', ...CHEAP_JVM, ...args])
  await harness.until('Apache Kafka answers', () => answers(ports.client))
  return { address: `${HOST}:${ports.client}`, program }
}

function answers(port: number): Promise<boolean> {
  return new Promise<boolean>((resolve) => {
    const socket = connect(port, HOST).setTimeout(10_000, () => socket.destroy())
    socket.on('error', () => undefined).on('close', () => resolve(false))
    socket.once('data', () => {
      resolve(true)
      socket.destroy()
    })
    socket.write(requestFrame(API_VERSIONS, 0, {}, 1))
  })
}
