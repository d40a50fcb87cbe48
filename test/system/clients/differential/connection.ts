// Sends Kafka requests to one broker over TCP.

import { connect, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { FrameReader } from '../../../../src/model/frame-reader.ts'
import { decodeResponse, requestFrame } from '../../../../src/sim/workloads/kafka-client.ts'
import { SASL_AUTHENTICATE } from '../../../../src/wire/kafka/messages/sasl-authenticate.ts'
import { SASL_HANDSHAKE } from '../../../../src/wire/kafka/messages/sasl-handshake.ts'
import type { ApiSchema, Decoded, Encodable } from '../../../../src/wire/kafka/schema.ts'

const FRAME_BYTES_MAX = 2 ** 26
const SILENCE_MS_MAX = 60_000

export interface TlsLogin {
  readonly tls: { readonly ca: string }
  readonly credentials: { readonly user: string; readonly password: string }
}

/** Each request in flight has a socket of its own, because a broker answers a socket in order. */
export class Connections {
  private readonly address: string
  private readonly login: TlsLogin | undefined
  private readonly open = new Set<Socket>()
  private readonly idle: Socket[] = []

  constructor(address: string, login?: TlsLogin) {
    this.login = login
    this.address = address
  }

  /** Resolves with undefined if the broker closes the connection instead of responding. */
  async call<A extends ApiSchema>(
    api: A,
    version: number,
    body: Encodable<A['request']>,
  ): Promise<Decoded<A['response']> | undefined> {
    let socket = this.idle.pop()
    if (socket === undefined) {
      socket = this.connect()
      if (this.login !== undefined && !(await this.logIn(socket, this.login))) return undefined
    }
    const response = await this.exchange(socket, api, version, body)
    if (response !== undefined) this.idle.push(socket)
    return response
  }

  private async logIn(socket: Socket, { credentials }: TlsLogin): Promise<boolean> {
    if ((await this.exchange(socket, SASL_HANDSHAKE, 1, { mechanism: 'PLAIN' })) === undefined)
      return false
    const authBytes = Buffer.from(`\0${credentials.user}\0${credentials.password}`)
    return (await this.exchange(socket, SASL_AUTHENTICATE, 1, { authBytes }))?.errorCode === 0
  }

  private async exchange<A extends ApiSchema>(
    socket: Socket,
    api: A,
    version: number,
    body: Encodable<A['request']>,
  ): Promise<Decoded<A['response']> | undefined> {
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
    socket.setTimeout(0)
    return decodeResponse(api, version, frame).response
  }

  /** To the same broker, without sharing a socket. */
  separate(): Connections {
    return new Connections(this.address, this.login)
  }

  close(): void {
    for (const socket of this.open) socket.destroy()
  }

  private connect(): Socket {
    const [host, port] = this.address.split(':')
    const options = { host, port: Number(port), noDelay: true }
    const socket: Socket =
      this.login === undefined ? connect(options) : connectTls({ ...options, ...this.login.tls })
    this.open.add(socket)
    return socket.on('error', () => socket.emit('end')).on('close', () => this.open.delete(socket))
  }
}
