// NATS JetStream on files: a stream per topic and a subject per partition. Variant `sync` syncs
// every write. The client is installed on demand, so the parts in use are declared here.

import { writeFileSync } from 'node:fs'
import { crc32 } from 'node:zlib'
import { pause } from '../../../test/support/time.ts'
import { peerClient, peerPath } from '../install.ts'
import { HOST } from '../servers.ts'
import type { StartSystem } from '../types.ts'
import { fixedRateWriters } from '../writers.ts'

/** As for franz-go in go/main.go. */
const RETRY_MS = 10
/** A publication to a leader that has failed gets no answer, so only a time-out leads to a retry. */
const ANSWER_MS = 250

interface Transport {
  connect(options: object): Promise<object>
}

interface JetStream {
  publish(subject: string, value: Buffer, options?: object): Promise<unknown>
  readonly consumers: {
    get(stream: string): Promise<{ consume(options: object): Promise<AsyncIterable<unknown>> }>
  }
}

interface StreamInfo {
  readonly cluster?: {
    leader?: string
    replicas?: readonly { current: boolean; offline?: boolean }[]
  }
}

interface Manager {
  readonly streams: {
    add(config: object): Promise<StreamInfo>
    info(stream: string): Promise<StreamInfo>
  }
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
  // This connection moves to another server when its own ends or freezes.
  const roaming = await transport.connect({
    servers: ports.map(({ client }) => `${HOST}:${client}`),
    noAsyncTraces: true,
    maxReconnectAttempts: -1,
    reconnectTimeWait: RETRY_MS,
    reconnectJitter: 0,
    pingInterval: ANSWER_MS,
    timeout: 4 * ANSWER_MS,
  })
  const manager = await library.jetstreamManager(roaming, { timeout: 1000, checkAPI: false })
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
    startWriters(records, perSecond) {
      const client = library.jetstream(roaming, { timeout: ANSWER_MS })
      const value = Buffer.alloc(records.valueBytes)
      const retrying = new Map<string, Promise<void>>()
      return fixedRateWriters(records, perSecond, async (topic, _key, n) => {
        const publish = (): Promise<boolean> =>
          client.publish(`${topic}.0`, value, { msgID: String(n) }).then(
            () => true,
            () => false,
          )
        const retry = async (): Promise<void> => {
          while (!(await publish())) await pause(RETRY_MS)
          retrying.delete(topic)
        }
        // One record of a topic is retried at a time. Retrying all would overload the client.
        for (;;) {
          while (retrying.has(topic)) await retrying.get(topic)
          if (await publish()) return
          if (retrying.has(topic)) continue
          retrying.set(topic, retry())
          return await retrying.get(topic)
        }
      })
    },
    leaders: (names) =>
      Promise.all(
        names.map(async (name) => {
          const { leader, replicas = [] } = (await manager.streams.info(name)).cluster ?? {}
          const inSync = replicas.filter(({ current, offline }) => current && offline !== true)
          if (leader === undefined || inSync.length < nodes - 1)
            throw new Error(`${name} has replicas that are not in sync`)
          return ports.findIndex((_, id) => leader === `node-${id}`)
        }),
      ),
    async consume(topic, count) {
      const consumer = await (topics.get(topic) as Topic).client.consumers.get(topic)
      let left = count
      for await (const _ of await consumer.consume({ max_messages: 4096 })) if (--left === 0) break
    },
  }
}
