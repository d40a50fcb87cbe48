// Apache Kafka in KRaft mode, each node a broker and a controller, with the JVM options of Kafka's
// start script. Variant `sync` flushes every append, `java` uses Kafka's own clients, `tools`
// its own tools, and `go` franz-go.

import { kafkaLogins } from '../kafka-logins.ts'
import { prepareKafkaNode } from '../kafka-node.ts'
import type { StartSystem } from '../types.ts'
import { kafkaClient } from './kafka-client.ts'

const JVM = [
  '-Xms1G',
  '-Xmx1G',
  '-XX:+UseG1GC',
  '-XX:MaxGCPauseMillis=20',
  '-XX:InitiatingHeapOccupancyPercent=35',
  '-XX:MaxInlineLevel=15',
]

export const startKafka: StartSystem = async (servers, nodes, variant, _cores, isSecured) => {
  const ports = await servers.ports(nodes, 'client', 'secure', 'controller')
  const logins = isSecured ? kafkaLogins(servers.dir, ['admin', 'service']) : undefined
  const prepared = ports.map((own, id) =>
    prepareKafkaNode(
      servers.dir,
      id,
      ports,
      {
        'min.insync.replicas': Math.max(1, nodes - 1),
        'transaction.state.log.replication.factor': nodes,
        'transaction.state.log.min.isr': Math.max(1, nodes - 1),
        ...(variant?.endsWith('sync') && { 'log.flush.interval.messages': 1 }),
        ...logins?.properties(own),
      },
      logins?.formatFlags,
    ),
  )
  for (const args of await Promise.all(prepared)) servers.launch('java', [...JVM, ...args])
  const clientPorts = ports.map(({ client, secure }) => (isSecured ? secure : client))
  return kafkaClient(servers, clientPorts, variant, isSecured)
}
