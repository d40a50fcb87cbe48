// Sends Kafka requests over the simulated network, one at a time for each broker.

import { concatBytes, totalLength } from '../../base/bytes.ts'
import { FrameReader } from '../../model/frame-reader.ts'
import type { Connection } from '../../ports/streams.ts'
import { decode, encode } from '../../wire/kafka/codec.ts'
import { isFlexible } from '../../wire/kafka/frame.ts'
import { API_VERSIONS } from '../../wire/kafka/messages/api-versions.ts'
import { KafkaReader, KafkaWriter } from '../../wire/kafka/primitives.ts'
import type { ApiSchema, Decoded, Encodable } from '../../wire/kafka/schema.ts'
import type { ProcessPorts } from '../process.ts'

export const KAFKA_PORT = 9092
const CONNECT_MS = 300
const FRAME_BYTES_MAX = 2 ** 26

/** A failure after which a Kafka client retries. */
export class KafkaRetry extends Error {}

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
  /** Receives undefined if the connection closes. */
  onFrame: (frame: Uint8Array | undefined) => void
}

export class KafkaClient {
  private readonly ports: ProcessPorts
  private readonly clientId: string
  /** Brokers tell Java of a move, and serve an unnamed client through the former leader. */
  private readonly isJava: boolean
  private readonly links = new Map<string, Link>()

  constructor(ports: ProcessPorts, clientId: string) {
    this.ports = ports
    this.clientId = clientId
    this.isJava = ports.random.float() < 0.5
  }

  /** Rejects with KafkaRetry if the broker does not respond. */
  async call<A extends ApiSchema>(
    host: string,
    api: A,
    version: number,
    body: Encodable<A['request']>,
    timeoutMs: number = 2000,
  ): Promise<Decoded<A['response']>> {
    const link = this.links.get(host) ?? (await this.open(host))
    const timer = this.ports.clock.after(timeoutMs, () => link.socket.destroy())
    const frame = await new Promise<Uint8Array | undefined>((resolve) => {
      link.onFrame = resolve
      link.socket.write([requestFrame(api, version, body, 0, this.clientId)])
    })
    timer.cancel()
    if (frame === undefined) throw new KafkaRetry(`${host} did not respond to ${api.name}`)
    return decodeResponse(api, version, frame).response
  }

  close(): void {
    for (const { socket } of this.links.values()) socket.destroy()
  }

  private async open(host: string): Promise<Link> {
    const socket = await this.ports.streams
      .connect({ host, port: KAFKA_PORT }, { timeoutMs: CONNECT_MS })
      .catch(() => Promise.reject(new KafkaRetry(`${host} is unreachable`)))
    const link: Link = { socket, onFrame: () => {} }
    const frames = new FrameReader(FRAME_BYTES_MAX)
    socket.handle({
      onData: (chunk) => frames.push(chunk, (frame) => link.onFrame(frame)),
      onClose: () => {
        this.links.delete(host)
        link.onFrame(undefined)
      },
    })
    this.links.set(host, link)
    if (this.isJava)
      await this.call(
        host,
        API_VERSIONS,
        3,
        { clientSoftwareName: 'apache-kafka-java' },
        CONNECT_MS,
      )
    if (this.links.get(host) !== link) throw new KafkaRetry(`${host} has closed the connection`)
    return link
  }
}
