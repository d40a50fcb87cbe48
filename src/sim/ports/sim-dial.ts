// Simulated TCP handshake. A lost SYN is retried with exponential back-off, so an unreachable host
// causes a timeout, never a refusal.

import {
  type Address,
  type Connection,
  ConnectionRefusedError,
  type ConnectOptions,
  type PskListenOptions,
} from '../../ports/streams.ts'
import type { SimClock } from './clock.ts'
import type { Gate } from './gate.ts'
import type { Link } from './links.ts'
import type { SimConnection } from './sim-connection.ts'

/** A listener and the gate of its process. */
export interface Acceptor {
  readonly gate: Gate
  readonly psk?: PskListenOptions | undefined
  readonly accept: (connection: Connection) => void
}

export interface DialCounts {
  /** Number of SYNs that got no response. */
  unansweredDials: number
}

export interface Caller {
  readonly clock: SimClock
  readonly gate: Gate
  readonly counts: DialCounts
  readonly acceptorAt: (to: Address) => Acceptor | undefined
  readonly linkTo: (to: string) => Link
  readonly back: (to: string) => Link
  /** Both ends of a new connection. */
  readonly connect: (
    to: Address,
    peer: Acceptor,
  ) => readonly [near: SimConnection, far: SimConnection]
}

const RETRY_MS = 1000

export function dial(caller: Caller, to: Address, options: ConnectOptions): Promise<Connection> {
  const action = `cannot connect to ${to.host}:${to.port}`
  const { clock, gate } = caller
  const { signal, timeoutMs } = options
  return new Promise((resolve, reject) => {
    if (signal?.aborted === true) return reject(new Error(`${action}: aborted`))
    let settled = false
    const settle = (): boolean => {
      if (settled) return false
      settled = true
      timer.cancel()
      signal?.removeEventListener('abort', abort)
      return true
    }
    const fail = (reason: string, type: new (message: string) => Error = Error): void => {
      if (settle()) reject(new type(`${action}: ${reason}`))
    }
    const abort = (): void => fail('aborted')
    const timer = clock.after(timeoutMs, () =>
      gate.pass(() => fail(`no answer within ${timeoutMs} ms`)),
    )
    signal?.addEventListener('abort', abort, { once: true })
    call(caller, to, {
      over: () => settled || gate.closed,
      connected: (near) =>
        gate.pass(() => {
          if (settle()) resolve(near)
          else near.destroy()
        }),
      refused: () =>
        gate.pass(() =>
          fail('connection refused: nothing listens there (ECONNREFUSED)', ConnectionRefusedError),
        ),
    })
  })
}

interface Call {
  /** Whether the attempt has settled or its process has died. */
  over(): boolean
  connected(near: SimConnection): void
  refused(): void
}

function call(caller: Caller, to: Address, told: Call, retryMs: number = RETRY_MS): void {
  const { clock, counts } = caller
  const link = caller.linkTo(to.host)
  const back = caller.back(to.host)
  const unanswered = (): void => {
    counts.unansweredDials++
    clock.after(retryMs, () => {
      if (!told.over()) call(caller, to, told, retryMs * 2)
    })
  }
  const left = link.passes
  clock.after(link.delay(0), () => {
    if (!left || !link.passes || !back.passes) return unanswered()
    const { refusedPorts, droppedPorts } = link.conditions
    if (droppedPorts.includes(to.port)) return unanswered()
    const acceptor = caller.acceptorAt(to)
    if (acceptor === undefined || refusedPorts.includes(to.port)) return told.refused()
    if (told.over()) return
    const [near, peer] = caller.connect(to, acceptor)
    acceptor.gate.pass(() => acceptor.accept(peer))
    clock.after(back.delay(0), () => {
      if (back.passes) told.connected(near)
      // The SYN-ACK is lost, leaving the server half-open.
      else near.lose()
    })
  })
}
