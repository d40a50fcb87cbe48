// NATS JetStream on files: a stream per topic and a subject per partition. Variant `sync` syncs
// every write. The client is installed on demand, so the parts in use are declared here.

import { writeFileSync } from 'node:fs'
import { crc32 } from 'node:zlib'
import { peerClient, peerPath } from '../install.ts'
import { HOST } from '../servers.ts'
import type { StartSystem } from '../types.ts'

interface Transport {
  connect(options: object): Promise<object>
}

interface JetStream {
  publish(subject: string, value: Buffer): Promise<unknown>
  readonly consumers: {
    get(stream: string): Promise<{ consume(options: object): Promise<AsyncIterable<unknown>> }>
  }
}

interface Manager {
  readonly streams: { add(config: object): Promise<{ cluster?: { leader?: string } }> }
}

interface Library {
  jetstream(connection: unknown, options: object): JetStream
  jetstreamManager(connection: unknown, options: object): Promise<Manager>
}

interface Topic {
  readonly partitions: number
  readonly client: JetStream
}

export const startNats: StartSystem = async (servers, nodes, variant) => {
  const transport = peerClient('nats', '@nats-io/transport-node') as Transport
  const library = peerClient('nats', '@nats-io/jetstream') as Library
  const ports = await servers.ports(nodes, 'client', 'route')
  const routes = ports.map(({ route }) => `nats://${HOST}:${route}`)
  const connecting = ports.map(({ client, route }, id) => {
    const settings = {
      server_name: `node-${id}`,
      listen: `${HOST}:${client}`,
      jetstream: {
        store_dir: `${servers.dir}/${id}`,
        ...(variant === 'sync' && { sync_interval: 'always' }),
      },
      ...(nodes > 1 && { cluster: { name: 'bench', listen: `${HOST}:${route}`, routes } }),
    }
    writeFileSync(`${servers.dir}/${id}.conf`, JSON.stringify(settings, null, 1))
    servers.launch(peerPath('nats', 'nats-server'), ['-c', `${id}.conf`])
    return servers.retry(() => transport.connect({ servers: settings.listen, noAsyncTraces: true }))
  })
  const connections = await Promise.all(connecting)
  const clients = connections.map((one) => library.jetstream(one, { timeout: 120_000 }))
  const manager = await library.jetstreamManager(connections[0], { timeout: 1000, checkAPI: false })
  const topics = new Map<string, Topic>()
  return {
    async create(name, partitions) {
      const config = { name, subjects: [`${name}.*`], storage: 'file', num_replicas: nodes }
      const { cluster } = await servers.retry(() => manager.streams.add(config))
      // Publish directly to the leader, as the other systems' clients do.
      const client = clients.find((_, id) => cluster?.leader === `node-${id}`) ?? clients[0]
      topics.set(name, { partitions, client: client as JetStream })
    },
    send(topic, key, value) {
      const { client, partitions } = topics.get(topic) as Topic
      return client.publish(`${topic}.${key === undefined ? 0 : crc32(key) % partitions}`, value)
    },
    async consume(topic, count) {
      const consumer = await (topics.get(topic) as Topic).client.consumers.get(topic)
      let left = count
      for await (const _ of await consumer.consume({ max_messages: 4096 })) if (--left === 0) break
    },
  }
}
