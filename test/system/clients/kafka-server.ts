// Apache Kafka on loopback, installed from Maven on first use.

import { mkdtempSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { install } from '../../../bench/peers/install.ts'
import { kafkaLogins } from '../../../bench/peers/kafka-logins.ts'
import { type KafkaProperties, prepareKafkaNode } from '../../../bench/peers/kafka-node.ts'
import { HOST } from '../../../bench/peers/servers.ts'
import { requestFrame } from '../../../src/sim/workloads/kafka-client.ts'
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

interface KafkaNode {
  readonly address: string
  /** Has TLS, and takes the logins of support/deployment.ts, by SCRAM or PLAIN. */
  readonly secureAddress: string
  stop(): Promise<void>
  kill(): Promise<void>
  restart(): Promise<void>
}

/** Each node is a broker and a controller. Their ids start at 1, like EastGuard's. */
export async function startKafkaCluster(
  harness: Harness,
  size: number,
  overrides: KafkaProperties,
  users: readonly string[] = [],
): Promise<KafkaNode[]> {
  install('kafka')
  const dir = mkdtempSync(join(harness.dir, 'kafka-'))
  const ports: Record<'client' | 'controller', number>[] = []
  while (ports.length < size)
    ports.push({ client: await harness.ports.take(), controller: await harness.ports.take() })
  const voters = ports.map(({ controller }, index) => `${index + 1}@${HOST}:${controller}`)
  const logins = kafkaLogins(dir, users)
  return Promise.all(
    ports.map(async ({ client, controller }, index) => {
      const secure = await harness.ports.take()
      const name = `Apache Kafka ${index + 1}`
      const args = await prepareKafkaNode(
        dir,
        index,
        ports,
        {
          'node.id': index + 1,
          'controller.quorum.voters': voters.join(),
          'log.cleaner.dedupe.buffer.size': 2 ** 23,
          ...logins.properties({ client, secure, controller }),
          ...overrides,
        },
        logins.formatFlags,
      )
      let program: Program
      const restart = (): Promise<void> => {
        program = harness.start(name, ['java', ...CHEAP_JVM, ...args])
        return harness.until(`${name} answers`, () => answers(client))
      }
      await restart()
      return {
        address: `${HOST}:${client}`,
        secureAddress: `${HOST}:${secure}`,
        stop: () => harness.stop(program, 'SIGTERM'),
        kill: () => harness.stop(program, 'SIGKILL'),
        restart,
      }
    }),
  )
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
