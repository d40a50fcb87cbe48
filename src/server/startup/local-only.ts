// Keeps other machines out of a broker whose operator has not chosen `auth`. Its ports stay bound as
// configured, so that a client can be told the reason in its own protocol.

import { concatBytes, EMPTY, utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { LogRateLimiter } from '../../base/limits/log-rate-limiter.ts'
import { isLoopback } from '../../base/loopback.ts'
import type { Refusal } from '../../listeners/common/refusal.ts'
import { errorResponse as httpError } from '../../listeners/http/responses.ts'
import { KAFKA_REFUSAL } from '../../listeners/kafka/refusal.ts'
import { NATIVE_REFUSAL } from '../../listeners/native/refusal.ts'
import { errorResponse as walrusError } from '../../listeners/walrus/commands.ts'
import { LENGTH_BYTES } from '../../model/frame-reader.ts'
import { encodeFrames } from '../../model/walrus-frame.ts'
import type { Address, Connection, Streams } from '../../ports/streams.ts'
import type { ServerPorts } from '../types.ts'

const REASON = 'this broker serves only its own machine, because auth is not set'
const REMEDY =
  'set auth on the broker: to required, or to off to let everyone who reaches it do anything'
const LOG_EVERY_MS = 60_000
const REFUSING_MAX = 64
const REFUSAL_TIMEOUT_MS = 5000

function refusedError(): EastGuardError {
  return new EastGuardError('NOT_AUTHORIZED', REASON, { hint: REMEDY })
}

const REFUSALS = {
  native: NATIVE_REFUSAL,
  kafka: KAFKA_REFUSAL,
  walrus: { headBytes: 0, answer: () => [encodeFrames([walrusError(`${REASON}: ${REMEDY}`)])] },
  peer: { headBytes: 0, answer: () => [utf8(`${REASON}: ${REMEDY}\n`)] },
} satisfies Record<string, Refusal>

export type Protocol = keyof typeof REFUSALS

export class LocalOnly {
  private readonly open: ServerPorts
  private readonly logLimiter = new LogRateLimiter(LOG_EVERY_MS, 1)
  private refusing = 0

  constructor(ports: ServerPorts) {
    this.open = ports
  }

  /** With the HTTP, cluster and data ports guarded. */
  get ports(): ServerPorts {
    const { http, datagrams } = this.open
    return {
      ...this.open,
      streams: this.streams('peer'),
      datagrams: {
        bind: (address, onPacket) =>
          datagrams.bind(address, (packet, from) => {
            if (this.admits(from)) onPacket(packet, from)
          }),
      },
      http: {
        serve: (address, handler) =>
          http.serve(address, async (request) =>
            this.admits(request.remote) ? await handler(request) : httpError(refusedError()),
          ),
      },
    }
  }

  streams(protocol: Protocol, streams: Streams = this.open.streams): Streams {
    return {
      connect: (address, options) => streams.connect(address, options),
      listen: (address, onConnection, options) =>
        streams.listen(
          address,
          (connection) => {
            if (this.admits(connection.remote)) onConnection(connection)
            else this.refuse(connection, REFUSALS[protocol])
          },
          options,
        ),
    }
  }

  private admits({ host, port }: Address): boolean {
    if (isLoopback(host)) return true
    const { clock, log } = this.open
    const suppressed = this.logLimiter.next('', clock.monotonic())
    if (suppressed !== undefined)
      log.warn(`a connection was refused: ${REASON}`, {
        client: `${host}:${port}`,
        suppressed,
        hint: REMEDY,
      })
    return false
  }

  private refuse(connection: Connection, { headBytes, answer }: Refusal): void {
    const timer = this.open.clock.after(REFUSAL_TIMEOUT_MS, () => connection.destroy())
    let received: Uint8Array | undefined = EMPTY
    this.refusing++
    connection.handle({
      onData: (chunk) => {
        if (received === undefined) return
        received = concatBytes([received, Uint8Array.from(chunk.subarray(0, 64))])
        if (received.length < LENGTH_BYTES + headBytes) return
        connection.write(answer(received.subarray(LENGTH_BYTES), refusedError()))
        connection.end()
        received = undefined
      },
      onClose: () => {
        this.refusing--
        timer.cancel()
      },
    })
    if (this.refusing > REFUSING_MAX) connection.destroy()
  }
}
