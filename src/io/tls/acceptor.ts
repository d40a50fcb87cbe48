// The server side of the TLS handshake, shared by the TCP and HTTP listeners.
//
//   accepted ── first byte is a TLS record ── handshake ── certificate check ──> onSecure
//       └─ plaintext: send `plaintextReply`, close

import { constants } from 'node:crypto'
import type net from 'node:net'
import tls from 'node:tls'
import { TLS_HANDSHAKE_RECORD } from '../../base/tls-records.ts'
import type { Address, TlsFault, TlsSession } from '../../ports/streams.ts'
import { plainSocketOf } from '../socket-internals.ts'
import { certificateProblem, reasonOf } from './errors.ts'

/** Total time for a handshake, however slowly its bytes arrive. */
const HANDSHAKE_TIMEOUT_MS = 10_000
/** Limit on unfinished handshakes. The oldest is evicted, so idle sockets cannot block clients. */
const PENDING_MAX = 1024
/** Resumption would skip certificate checks, and renegotiation could replace the certificate. */
const SECURE_OPTIONS = constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION

export interface ServerTls {
  /** Read for each connection. Replace the object to change the certificate. */
  readonly options: tls.TlsOptions
  pskIdentityOf?(socket: tls.TLSSocket): string | undefined
  onRefused(from: Address, fault: TlsFault, reason: string): void
}

interface Handshake {
  readonly from: Address
  readonly timer: NodeJS.Timeout
}

type OnSecure = (socket: tls.TLSSocket, from: Address, session: TlsSession) => void

export class TlsAcceptor {
  private readonly source: ServerTls
  private readonly plaintextReply: Uint8Array
  private readonly onSecure: OnSecure
  private readonly pending = new Map<net.Socket, Handshake>()
  private current: { readonly options: tls.TlsOptions; readonly server: tls.Server } | undefined

  constructor(source: ServerTls, plaintextReply: Uint8Array, onSecure: OnSecure) {
    this.source = source
    this.plaintextReply = plaintextReply
    this.onSecure = onSecure
  }

  accept(socket: net.Socket): void {
    if (this.pending.size >= PENDING_MAX) {
      const [oldest] = this.pending.keys()
      if (oldest !== undefined) this.drop(oldest)
    }
    const from = { host: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 }
    const drop = (): void => this.drop(socket)
    this.pending.set(socket, { from, timer: setTimeout(drop, HANDSHAKE_TIMEOUT_MS).unref() })
    // The TLS socket inherits this: a peer that closes during the handshake is dropped at once.
    socket.allowHalfOpen = false
    socket.on('error', drop)
    // Deferred, because the TLS socket reports a failed handshake after this socket has closed.
    socket.once('close', () => setImmediate(drop))
    socket.once('data', (first: Buffer) => {
      if (first[0] === TLS_HANDSHAKE_RECORD) {
        socket.pause().unshift(first)
        this.server().emit('connection', socket)
      } else {
        this.source.onRefused(from, 'plaintext', 'the client does not use TLS')
        socket.end(this.plaintextReply)
      }
    })
    socket.resume()
  }

  /** Aborts unfinished handshakes. */
  close(): void {
    for (const socket of this.pending.keys()) this.drop(socket)
  }

  private server(): tls.Server {
    const { options } = this.source
    if (this.current?.options === options) return this.current.server
    const server = tls.createServer({ ...options, secureOptions: SECURE_OPTIONS })
    server.on('secureConnection', (socket) => this.onHandshake(socket))
    server.on('tlsClientError', (error, socket) => this.refuse(socket, reasonOf(error)))
    this.current = { options, server }
    return server
  }

  private onHandshake(socket: tls.TLSSocket): void {
    // Node reports a corrupt record, but leaves the socket open.
    socket.on('error', () => socket.destroy())
    const certificate = socket.getPeerX509Certificate()
    // Even where certificates are optional, an invalid one is an error, not an anonymous client.
    if (certificate !== undefined && !socket.authorized) {
      return this.refuse(socket, 'the client certificate is invalid')
    }
    const from = this.finishTls(socket)
    if (from === undefined) return void socket.destroy()
    socket.allowHalfOpen = true
    // Node gives an array for a repeated attribute, and no subject if it is empty.
    const name: unknown = certificate?.toLegacyObject().subject?.CN
    this.onSecure(socket, from, {
      pskIdentity: this.source.pskIdentityOf?.(socket),
      clientCertificate: certificate && {
        commonName: typeof name === 'string' ? name : undefined,
        subject: (certificate.subject ?? '').replaceAll('\n', ', '),
      },
    })
  }

  private refuse(socket: tls.TLSSocket, reason: string): void {
    const from = this.finishTls(socket)
    socket.destroy()
    if (from === undefined) return
    const code: unknown = socket.authorizationError
    const cause =
      typeof code === 'string' ? `the client certificate ${certificateProblem(code)}` : reason
    // OpenSSL falls back to certificates when it does not know the offered pre-shared key.
    const rejected = /no suitable signature algorithm|no shared cipher/.test(reason)
    this.source.onRefused(from, rejected ? 'rejected' : 'other', cause)
  }

  private drop(socket: net.Socket): void {
    this.finish(socket)
    socket.destroy()
  }

  private finish(socket: net.Socket): Address | undefined {
    const handshake = this.pending.get(socket)
    this.pending.delete(socket)
    clearTimeout(handshake?.timer)
    return handshake?.from
  }

  /** By its address, a TLS socket that has already closed is not found, so its refusal is not logged. */
  private finishTls(socket: tls.TLSSocket): Address | undefined {
    const plain =
      plainSocketOf(socket) ??
      [...this.pending].find(
        ([, { from }]) => from.host === socket.remoteAddress && from.port === socket.remotePort,
      )?.[0]
    return plain && this.finish(plain)
  }
}
