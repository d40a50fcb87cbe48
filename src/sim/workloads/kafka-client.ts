// Sends Kafka requests over the simulated network, on one connection for each broker.

import { concatBytes, totalLength } from '../../base/bytes.ts'
import { getOrAdd } from '../../base/collections/maps.ts'
import type { KafkaSettings } from '../../listeners/kafka/settings.ts'
import { FrameReader } from '../../model/frame-reader.ts'
import { MIB } from '../../model/topic/policy.ts'
import type { Connection } from '../../ports/streams.ts'
import { decode, encode } from '../../wire/kafka/codec.ts'
import { isFlexible } from '../../wire/kafka/frame.ts'
import { API_VERSIONS } from '../../wire/kafka/messages/api-versions.ts'
import { KafkaReader, KafkaWriter } from '../../wire/kafka/primitives.ts'
import type { ApiSchema, Decoded, Encodable } from '../../wire/kafka/schema.ts'
import type { ProcessPorts } from '../process.ts'

const KAFKA_PORT = 9092
const CONNECT_MS = 300
const FRAME_BYTES_MAX = 2 ** 26

export function kafkaSettings(host: string): KafkaSettings {
  return {
    port: KAFKA_PORT,
    advertiseHost: host,
    advertisePort: 0,
    requestBytesMax: 4 * MIB,
    autoCreateTopics: false,
  }
}

/** A failure after which a Kafka client retries. */
export class KafkaRetry extends Error {}

/** Undefined if the broker did not respond. */
export function answerOf<T>(call: Promise<T>): Promise<T | undefined> {
  return call.catch((error: unknown) => {
    if (!(error instanceof KafkaRetry)) throw error
    return undefined
  })
}

export function requestFrame<A extends ApiSchema>(
  api: A,
  version: number,
  body: Encodable<A['request']>,
  correlationId: number = 0,
  clientId: string = 'test',
): Uint8Array {
  const w = new KafkaWriter().u32(0).u16(api.key).u16(version).i32(correlationId).string(clientId)
  w.flexible = isFlexible(api, version)
  if (w.flexible) w.uvarint(0)
  encode<A['request']>(w, api.request, version, body)
  w.setU32(0, totalLength(w.parts()) - 4)
  return concatBytes(w.parts())
}

export function decodeResponse<A extends ApiSchema>(
  api: A,
  version: number,
  frame: Uint8Array,
): { readonly correlationId: number; readonly response: Decoded<A['response']> } {
  const r = new KafkaReader(frame)
  const correlationId = r.i32()
  r.flexible = isFlexible(api, version)
  if (r.flexible && api.key !== API_VERSIONS.key) r.taggedFields()
  const response = decode<A['response']>(r, api.response, version)
  r.done()
  return { correlationId, response }
}

interface Link {
  readonly socket: Connection
  /** One for each request in flight. They receive undefined if the connection closes. */
  readonly waiting: ((frame: Uint8Array | undefined) => void)[]
  isClosed: boolean
}

export class KafkaClient {
  private readonly ports: ProcessPorts
  private readonly clientId: string
  /** Brokers tell Java of a move, and serve an unnamed client through the former leader. */
  private readonly isJava: boolean
  private readonly links = new Map<string, Link>()
  private readonly opening = new Map<string, Promise<Link>>()

  constructor(ports: ProcessPorts, clientId: string, isJava: boolean = ports.random.float() < 0.5) {
    this.ports = ports
    this.clientId = clientId
    this.isJava = isJava
  }

  /** To the brokers, it is the same client. */
  withOwnConnections(): KafkaClient {
    return new KafkaClient(this.ports, this.clientId, this.isJava)
  }

  /** Calls to one broker are sent in their order. Rejects with KafkaRetry if it does not respond. */
  async call<A extends ApiSchema>(
    host: string,
    api: A,
    version: number,
    body: Encodable<A['request']>,
    timeoutMs: number = 2000,
  ): Promise<Decoded<A['response']>> {
    const opened = this.opening.has(host) ? undefined : this.links.get(host)
    const link = opened ?? (await getOrAdd(this.opening, host, () => this.open(host)))
    const request = requestFrame(api, version, body, 0, this.clientId)
    const frame = await this.exchange(link, request, timeoutMs)
    if (frame === undefined) throw new KafkaRetry(`${host} did not respond to ${api.name}`)
    return decodeResponse(api, version, frame).response
  }

  close(): void {
    for (const { socket } of this.links.values()) socket.destroy()
  }

  private async exchange(
    link: Link,
    request: Uint8Array,
    timeoutMs: number,
  ): Promise<Uint8Array | undefined> {
    if (link.isClosed) return undefined
    const timer = this.ports.clock.after(timeoutMs, () => link.socket.destroy())
    const frame = await new Promise<Uint8Array | undefined>((resolve) => {
      link.waiting.push(resolve)
      link.socket.write([request])
    })
    timer.cancel()
    return frame
  }

  private async open(host: string): Promise<Link> {
    try {
      const socket = await this.ports.streams
        .connect({ host, port: KAFKA_PORT }, { timeoutMs: CONNECT_MS })
        .catch(() => Promise.reject(new KafkaRetry(`${host} is unreachable`)))
      const link = this.linkOver(socket, host)
      if (this.isJava) {
        const body = { clientSoftwareName: 'apache-kafka-java' }
        await this.exchange(link, requestFrame(API_VERSIONS, 3, body, 0, this.clientId), CONNECT_MS)
      }
      return link
    } finally {
      this.opening.delete(host)
    }
  }

  private linkOver(socket: Connection, host: string): Link {
    const link: Link = { socket, waiting: [], isClosed: false }
    const frames = new FrameReader(FRAME_BYTES_MAX)
    socket.handle({
      onData: (chunk) => frames.push(chunk, (frame) => link.waiting.shift()?.(frame)),
      onClose: () => {
        link.isClosed = true
        this.links.delete(host)
        for (const resolve of link.waiting.splice(0)) resolve(undefined)
      },
    })
    this.links.set(host, link)
    return link
  }
}
