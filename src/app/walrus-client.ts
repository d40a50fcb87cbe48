// A pipelining client of the Walrus protocol, for walrus-cli.

import type { Address } from '../base/address.ts'
import { equalBytes, utf8 } from '../base/bytes.ts'
import { Deque } from '../base/collections/deque.ts'
import { EastGuardError } from '../base/errors.ts'
import { TLS_REQUIRED_ALERT } from '../base/tls-records.ts'
import { encodeFrames, WalrusFrameReader } from '../model/walrus-frame.ts'
import type { Connection, Streams } from '../ports/streams.ts'

const CONNECT_TIMEOUT_MS = 5000
const RESPONSE_BYTES_MAX = 256 * 1024 * 1024
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

export class WalrusClient {
  private readonly socket: Connection
  private readonly waiting = new Deque<(response: string | Error) => void>(Infinity)
  private failure: Error | undefined

  static async connect(streams: Streams, address: Address): Promise<WalrusClient> {
    return new WalrusClient(await streams.connect(address, { timeoutMs: CONNECT_TIMEOUT_MS }))
  }

  private constructor(socket: Connection) {
    this.socket = socket
    const reader = new WalrusFrameReader(RESPONSE_BYTES_MAX)
    let answered = false
    socket.handle({
      onData: (chunk) => {
        if (!reader.midFrame && equalBytes(chunk, TLS_REQUIRED_ALERT)) {
          return this.close('the node requires TLS; use --tls or --tls-ca-file')
        }
        reader.push(chunk, (body) => {
          answered = true
          if (body === undefined) this.close('the response is not in the Walrus protocol')
          else this.waiting.shift()?.(decoder.decode(body))
        })
      },
      onClose: () => {
        const hint = answered
          ? ''
          : '; it may be starting or stopping, or need TLS or a valid client certificate'
        this.close(`the node closed the connection${hint}`)
      },
    })
  }

  get isClosed(): boolean {
    return this.failure !== undefined
  }

  /** Resolves with the response, which may be an ERR. Rejects with CONNECTION_LOST. */
  request(command: string): Promise<string> {
    if (this.failure !== undefined) return Promise.reject(this.failure)
    this.socket.write([encodeFrames([utf8(command)])])
    return new Promise((resolve, reject) => {
      this.waiting.push((response) =>
        response instanceof Error ? reject(response) : resolve(response),
      )
    })
  }

  close(reason: string = 'the client was closed'): void {
    const { host, port } = this.socket.remote
    this.failure ??= new EastGuardError('CONNECTION_LOST', `${host}:${port}: ${reason}`)
    while (this.waiting.size > 0) this.waiting.shift()?.(this.failure)
    this.socket.destroy()
  }
}
