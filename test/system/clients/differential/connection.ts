// Sends Kafka requests to one broker over TCP.

import { connect, type Socket } from 'node:net'
import { FrameReader } from '../../../../src/model/frame-reader.ts'
import { decodeResponse, requestFrame } from '../../../../src/sim/workloads/kafka-client.ts'
import type { ApiSchema, Decoded, Encodable } from '../../../../src/wire/kafka/schema.ts'

const FRAME_BYTES_MAX = 2 ** 26
const SILENCE_MS_MAX = 60_000

/** Each request in flight has a socket of its own, because a broker answers a socket in order. */
export class Connections {
  private readonly address: string
  private readonly open = new Set<Socket>()
  private readonly idle: Socket[] = []

  constructor(address: string) {
    this.address = address
  }

  /** Resolves with undefined if the broker closes the connection instead of responding. */
  async call<A extends ApiSchema>(
    api: A,
    version: number,
    body: Encodable<A['request']>,
  ): Promise<Decoded<A['response']> | undefined> {
    const socket = this.idle.pop() ?? this.connect()
    const reader = new FrameReader(FRAME_BYTES_MAX)
    const frame = await new Promise<Uint8Array | undefined>((resolve, reject) => {
      socket.on('data', (chunk) => reader.push(chunk, (whole) => resolve(whole.slice())))
      socket.on('end', () => resolve(undefined))
      socket.setTimeout(SILENCE_MS_MAX, () =>
        reject(
          new Error(
            `${this.address} did not answer ${api.name} ${version} ${JSON.stringify(body)}`,
          ),
        ),
      )
      socket.write(requestFrame(api, version, body))
    })
    if (frame === undefined) return undefined
    for (const event of ['data', 'end', 'timeout']) socket.removeAllListeners(event)
    this.idle.push(socket.setTimeout(0))
    return decodeResponse(api, version, frame).response
  }

  /** To the same broker, without sharing a socket. */
  separate(): Connections {
    return new Connections(this.address)
  }

  close(): void {
    for (const socket of this.open) socket.destroy()
  }

  private connect(): Socket {
    const [host, port] = this.address.split(':')
    const socket = connect({ host, port: Number(port), noDelay: true })
    this.open.add(socket)
    return socket.on('error', () => socket.emit('end')).on('close', () => this.open.delete(socket))
  }
}
