// Prepares one node of Apache Kafka in KRaft mode, as both a broker and a controller.

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { peerPath } from './install.ts'
import { HOST } from './servers.ts'

export type KafkaProperties = Readonly<Record<string, string | number | boolean>>

const CLASSES = ['-cp', peerPath('kafka', 'lib', '*')]
const CLUSTER_ID = 'YmVuY2gtcGVlcnMtMDAwMQ'

/**
 * Formats the storage of node `id` under `dir`, and returns the arguments of `java` that run it.
 * `ports` lists every node of the cluster.
 */
export async function prepareKafkaNode(
  dir: string,
  id: number,
  ports: readonly Readonly<Record<'client' | 'controller', number>>[],
  overrides: KafkaProperties,
  formatFlags: readonly string[] = [],
): Promise<string[]> {
  const own = ports[id]
  const voters = ports.map(({ controller }, voter) => `${voter}@${HOST}:${controller}`)
  const settings = {
    'process.roles': 'broker,controller',
    'node.id': id,
    'controller.quorum.voters': voters.join(),
    'controller.listener.names': 'CONTROLLER',
    listeners: `PLAINTEXT://${HOST}:${own?.client},CONTROLLER://${HOST}:${own?.controller}`,
    'log.dirs': `${dir}/${id}`,
    'offsets.topic.replication.factor': ports.length,
    'offsets.topic.num.partitions': 1,
    'group.initial.rebalance.delay.ms': 0,
    ...overrides,
  }
  const file = `${dir}/${id}.properties`
  const lines = Object.entries(settings).map(([key, value]) => `${key}=${value}\n`)
  writeFileSync(file, lines.join(''))
  const format = ['kafka.tools.StorageTool', 'format', '-t', CLUSTER_ID, '-c', file, ...formatFlags]
  await promisify(execFile)('java', ['-XX:TieredStopAtLevel=1', ...CLASSES, ...format], {
    timeout: 240_000,
  })
  return [...CLASSES, 'kafka.Kafka', file]
}
