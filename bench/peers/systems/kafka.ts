// Apache Kafka in KRaft mode, each node a broker and a controller, with the JVM options of Kafka's
// start script. Variant `sync` flushes every append.

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { peerPath } from '../install.ts'
import { HOST } from '../servers.ts'
import { JIT_WARMUP, type StartSystem } from '../types.ts'
import { kafkaClient } from './kafka-client.ts'

const CLASSES = ['-cp', peerPath('kafka', 'lib', '*')]
const JVM = [
  '-Xms1G',
  '-Xmx1G',
  '-XX:+UseG1GC',
  '-XX:MaxGCPauseMillis=20',
  '-XX:InitiatingHeapOccupancyPercent=35',
  '-XX:MaxInlineLevel=15',
]
const CLUSTER_ID = 'YmVuY2gtcGVlcnMtMDAwMQ'

export const startKafka: StartSystem = async (servers, nodes, variant) => {
  const ports = await servers.ports(nodes, 'client', 'controller')
  const voters = ports.map(({ controller }, id) => `${id}@${HOST}:${controller}`).join()
  const launches = ports.map(async ({ client, controller }, id) => {
    const settings = {
      'process.roles': 'broker,controller',
      'node.id': id,
      'controller.quorum.voters': voters,
      'controller.listener.names': 'CONTROLLER',
      listeners: `PLAINTEXT://${HOST}:${client},CONTROLLER://${HOST}:${controller}`,
      'log.dirs': `${servers.dir}/${id}`,
      'min.insync.replicas': Math.max(1, nodes - 1),
      'offsets.topic.replication.factor': nodes,
      'offsets.topic.num.partitions': 1,
      'group.initial.rebalance.delay.ms': 0,
      ...(variant === 'sync' && { 'log.flush.interval.messages': 1 }),
    }
    const file = `${servers.dir}/${id}.properties`
    writeFileSync(
      file,
      Object.entries(settings)
        .map(([key, value]) => `${key}=${value}\n`)
        .join(''),
    )
    const format = ['kafka.tools.StorageTool', 'format', '-t', CLUSTER_ID, '-c', file]
    await promisify(execFile)('java', [...CLASSES, ...format], { timeout: 120_000 })
    servers.launch('java', [...JVM, ...CLASSES, 'kafka.Kafka', file])
  })
  await Promise.all(launches)
  const clientPorts = ports.map(({ client }) => client)
  return { ...kafkaClient(servers, clientPorts), warmup: JIT_WARMUP }
}
