// A minimal Kafka client.

import assert from 'node:assert/strict'
import type { ClientPorts } from '../../../src/client/ports.ts'
import { FrameReader } from '../../../src/model/frame-reader.ts'
import type { Address, Connection } from '../../../src/ports/streams.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { brokerHost } from '../../../src/sim/settings.ts'
import { decodeResponse, requestFrame } from '../../../src/sim/workloads/kafka-client.ts'
import { API_VERSIONS } from '../../../src/wire/kafka/messages/api-versions.ts'
import type { ApiSchema, Decoded, Encodable } from '../../../src/wire/kafka/schema.ts'
import { KAFKA_PORT } from '../setups.ts'

export class RawClient {
  readonly socket: Connection
  readonly closed: Promise<undefined>
  /** Whether the broker has closed its end. */
  isEnded = false
  private readonly waiting: ((frame: Uint8Array) => void)[] = []
  private nextId = 1

  constructor(socket: Connection) {
    this.socket = socket
    const reader = new FrameReader(2 ** 26)
    this.closed = new Promise((resolve) => {
      socket.handle({
        onData: (chunk) => reader.push(chunk, (frame) => this.waiting.shift()?.(frame)),
        onEnd: () => {
          this.isEnded = true
          socket.end()
        },
        onClose: () => resolve(undefined),
      })
    })
  }

  /** Resolves with the response frame, or undefined if the broker closes the connection. */
  exchange(frame: Uint8Array): Promise<Uint8Array | undefined> {
    this.socket.write([frame])
    return Promise.race([
      new Promise<Uint8Array>((resolve) => this.waiting.push(resolve)),
      this.closed,
    ])
  }

  /** A client that does not name itself is treated as kafkajs is. */
  async identifyAs(clientSoftwareName: string): Promise<this> {
    await this.call(API_VERSIONS, { clientSoftwareName, clientSoftwareVersion: '1' })
    return this
  }

  async call<A extends ApiSchema>(
    api: A,
    body: Encodable<A['request']>,
    version: number = api.versions[1],
  ): Promise<Decoded<A['response']>> {
    const id = this.nextId++
    const frame = await this.exchange(requestFrame(api, version, body, id))
    assert.ok(frame, `the broker closed the connection on ${api.name}`)
    const { correlationId, response } = decodeResponse(api, version, frame)
    assert.equal(correlationId, id, 'responses are in request order')
    return response
  }
}

/** Connects to the first broker by default. */
export async function connectKafka(
  cluster: Cluster,
  { host, port }: Address = { host: brokerHost(0), port: KAFKA_PORT },
  { streams }: ClientPorts = cluster.ports,
): Promise<RawClient> {
  return new RawClient(await streams.connect({ host, port }, { timeoutMs: 1000 }))
}
