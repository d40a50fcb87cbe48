// Encrypted connection, mutually authenticated with the pre-shared cluster key.
//
//   dialer                                   acceptor
//     │ ── key hello: key id, nonce ──────────> │    plaintext, wire/peer/key-hello.ts
//     │ <────────────── key welcome: nonce ──── │    or a refusal, then close
//     │ <───────────────────── record 0 ─────── │    empty; authenticates the acceptor
//     │ ── record 0 ──────────────────────────> │    queued data; authenticates the dialer
//     │ <────────────────── records 1, ... ───> │
//
//   record   u32 length │ up to 64 KiB, encrypted │ 16B tag
//
// Each direction's key is derived from the cluster key, its id and both nonces, which prevents
// replay and reflection. Sequence numbers are implicit, so a missing, repeated or reordered record
// fails authentication and closes the connection.
//
// The close is not authenticated. Truncation is harmless because inner frames carry lengths and no
// protocol treats a close as a response.
//
// Writes are queued until the peer is authenticated. The caller enforces the handshake timeout.

import { concatBytes, putU32 } from '../../../base/bytes.ts'
import { Truncated } from '../../../base/cursor.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { FrameReader } from '../../../model/frame-reader.ts'
import type { Address, Connection, ConnectionHandlers } from '../../../ports/streams.ts'
import { FRAME, openFrame } from '../../../wire/peer/frame.ts'
import {
  type HelloRefusal,
  PEER_HELLO_BYTES_MAX,
  readRefusal,
  refusalFrame,
} from '../../../wire/peer/hello.ts'
import {
  KEY_NONCE_BYTES,
  keyHelloFrame,
  keyWelcomeFrame,
  readKeyHello,
  readKeyWelcome,
} from '../../../wire/peer/key-hello.ts'
import type { ClusterKey, ClusterKeys } from './cluster-keys.ts'
import { KEY_NEEDED, type KeyRefusals, OTHER_KEY } from './refusals.ts'

export const RECORD_BYTES_MAX: number = 64 * 1024
const LENGTH_BYTES = 4
const TAG_BYTES = 16

export type Role = 'dialer' | 'acceptor'
const LABELS: Readonly<Record<Role, string>> = {
  dialer: 'eastguard connection 1, of the dialer',
  acceptor: 'eastguard connection 1, of the acceptor',
}

/** Cipher state of one direction. */
interface CipherState {
  readonly key: Uint8Array
  /** Sequence number of the next record. */
  count: number
}

export class EncryptedConnection implements Connection {
  private readonly connection: Connection
  private readonly role: Role
  private readonly keys: ClusterKeys
  private readonly refusals: KeyRefusals
  private readonly reader = new FrameReader(PEER_HELLO_BYTES_MAX)
  private readonly nonce: Uint8Array
  /** `proving`: keys are derived, but the peer's first record has not arrived. */
  private state: 'greeting' | 'proving' | 'open' | 'closed' = 'greeting'
  private out: CipherState | undefined
  private in: CipherState | undefined
  private handlers: ConnectionHandlers | undefined
  private waiting: Uint8Array[] = []
  private waitingBytes = 0
  private ending = false
  private fault: Error | undefined
  /** Set if the connection closed before `handle` was called. */
  private earlyClose: { readonly error: Error | undefined } | undefined

  constructor(connection: Connection, role: Role, keys: ClusterKeys, refusals: KeyRefusals) {
    this.connection = connection
    this.role = role
    this.keys = keys
    this.refusals = refusals
    this.nonce = keys.random.bytes(KEY_NONCE_BYTES)
    connection.handle({
      onData: (chunk) => this.onData(chunk),
      onDrain: () => this.handlers?.onDrain?.(),
      onClose: (error) => this.onClose(error),
    })
    if (role === 'dialer') {
      connection.write([keyHelloFrame({ name: keys.first.name, nonce: this.nonce })])
    }
  }

  // Receiving.

  private onData(chunk: Uint8Array): void {
    if (this.state === 'closed') return
    // Decrypt first, deliver afterwards, so that a handler's exception is not blamed on the peer.
    const opened: Uint8Array[] = []
    let fault: string | undefined
    try {
      this.reader.push(chunk, (frame) => this.onFrame(frame, opened))
    } catch (error) {
      if (!(error instanceof Truncated || error instanceof EastGuardError)) throw error
      fault = error.message
    }
    for (const plain of opened) {
      if (!this.isClosed) this.handlers?.onData(plain)
    }
    if (fault !== undefined && !this.isClosed) this.onFault(fault)
  }

  private get isClosed(): boolean {
    return this.state === 'closed'
  }

  /** Returns false to stop reading. */
  private onFrame(frame: Uint8Array, opened: Uint8Array[]): boolean {
    if (this.state !== 'greeting') {
      const plain = this.decrypt(frame)
      if (this.state === 'proving') this.onAuthenticated()
      if (plain.length > 0) opened.push(plain)
    } else if (this.role === 'dialer') this.onAnswer(frame)
    else this.onGreeting(frame)
    return !this.isClosed
  }

  private onGreeting(frame: Uint8Array): void {
    const { kind, body } = openFrame(frame)
    if (kind !== FRAME.KEY_HELLO) return this.refuse(KEY_NEEDED)
    const hello = readKeyHello(body)
    const key = this.keys.named(hello.name)
    if (key === undefined) return this.refuse(OTHER_KEY)
    this.deriveKeys(key, hello.nonce, this.nonce)
    this.connection.write([keyWelcomeFrame(this.nonce), ...this.encrypt([])])
  }

  private onAnswer(frame: Uint8Array): void {
    const { kind, body } = openFrame(frame)
    if (kind === FRAME.KEY_WELCOME) {
      this.deriveKeys(this.keys.first, this.nonce, readKeyWelcome(body))
    } else if (kind === FRAME.REFUSAL) {
      const { reason, text } = readRefusal(body)
      this.fail(`refused by the peer: ${text} (${reason})`)
    } else throw new Truncated(`expected a key welcome, got frame kind ${kind}`)
  }

  private deriveKeys(key: ClusterKey, dialer: Uint8Array, acceptor: Uint8Array): void {
    const salt = concatBytes([key.name, dialer, acceptor])
    const way = (role: Role): CipherState => ({
      key: this.keys.secrets.derive(key.secret, salt, LABELS[role]),
      count: 0,
    })
    this.out = way(this.role)
    this.in = way(this.role === 'dialer' ? 'acceptor' : 'dialer')
    this.reader.frameBytesMax = RECORD_BYTES_MAX + TAG_BYTES
    this.state = 'proving'
  }

  private decrypt(record: Uint8Array): Uint8Array {
    const way = this.in
    const plain = way && this.keys.secrets.decrypt(way.key, way.count, record)
    if (way === undefined || plain === undefined) throw new Truncated('record decryption failed')
    way.count++
    return plain
  }

  private onAuthenticated(): void {
    this.state = 'open'
    const { waiting } = this
    this.waiting = []
    this.waitingBytes = 0
    // The dialer authenticates with its first record, so it sends one even without data.
    if (this.role === 'dialer' || waiting.length > 0) this.connection.write(this.encrypt(waiting))
    if (this.ending) this.connection.end()
  }

  // Closing.

  private refuse(refusal: HelloRefusal): void {
    this.refusals.report(this.connection.remote, refusal)
    this.state = 'closed'
    this.fault = new Error(refusal.text)
    this.connection.write([refusalFrame(refusal)])
    this.connection.end()
  }

  private onFault(fault: string): void {
    const proved = this.state === 'open'
    if (!proved && this.role === 'acceptor') {
      this.refusals.reportAuthFailure(this.connection.remote, fault)
    }
    this.fail(
      proved
        ? `the peer sent invalid data: ${fault}`
        : `cluster key authentication failed: ${fault}`,
    )
  }

  private fail(why: string): void {
    this.fault = new Error(why)
    this.destroy()
  }

  private onClose(error: Error | undefined): void {
    const early = this.state === 'greeting' || this.state === 'proving'
    this.state = 'closed'
    this.waiting = []
    this.waitingBytes = 0
    const cut = early ? new Error('connection closed during cluster key authentication') : undefined
    const why = this.fault ?? error ?? cut
    if (this.handlers === undefined) this.earlyClose = { error: why }
    else this.handlers.onClose(why)
  }

  // The Connection interface.

  get remote(): Address {
    return this.connection.remote
  }

  get highWaterBytes(): number {
    return this.connection.highWaterBytes
  }
  set highWaterBytes(bytes: number) {
    this.connection.highWaterBytes = bytes
  }

  get queuedBytes(): number {
    return this.waitingBytes + this.connection.queuedBytes
  }

  handle(handlers: ConnectionHandlers): void {
    this.handlers = handlers
    const { earlyClose: unheard } = this
    if (unheard !== undefined) void Promise.resolve().then(() => handlers.onClose(unheard.error))
  }

  write(buffers: readonly Uint8Array[]): boolean {
    if (this.state === 'open') return this.connection.write(this.encrypt(buffers))
    if (this.state === 'closed') return false
    for (const buffer of buffers) {
      this.waiting.push(buffer)
      this.waitingBytes += buffer.length
    }
    return true
  }

  pause(): void {
    this.connection.pause()
  }

  resume(): void {
    this.connection.resume()
  }

  end(): void {
    this.ending = true
    if (this.state === 'open' || this.waiting.length === 0) this.connection.end()
  }

  destroy(): void {
    this.state = 'closed'
    this.connection.destroy()
  }

  // Records.

  /** Encrypts into as few records as possible; always at least one, possibly empty. */
  private encrypt(buffers: readonly Uint8Array[]): readonly Uint8Array[] {
    const records: Uint8Array[] = []
    let parts: Uint8Array[] = []
    let bytes = 0
    for (const buffer of buffers) {
      for (let at = 0; at < buffer.length; ) {
        const part = buffer.subarray(at, at + RECORD_BYTES_MAX - bytes)
        parts.push(part)
        bytes += part.length
        at += part.length
        if (bytes < RECORD_BYTES_MAX) continue
        this.addRecord(records, parts, bytes)
        parts = []
        bytes = 0
      }
    }
    if (bytes > 0 || records.length === 0) this.addRecord(records, parts, bytes)
    return records
  }

  private addRecord(records: Uint8Array[], parts: readonly Uint8Array[], bytes: number): void {
    const way = this.out
    if (way === undefined) return
    const length = new Uint8Array(LENGTH_BYTES)
    putU32(length, 0, bytes + TAG_BYTES)
    records.push(length, ...this.keys.secrets.encrypt(way.key, way.count++, parts))
  }
}
