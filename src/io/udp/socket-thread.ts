// A UDP socket that a thread of its own holds, so that pings are answered while the event loop is busy.
//
//   network ──> thread ── a ping ──> answer ──> network
//                  └─ anything else ──> queue ──> event loop ──> queue ──> thread ──> network
//
// Each queue is a message port whose size is counted in shared memory. A packet that does not fit is
// dropped, as by a full socket buffer. The thread's program is a string: it needs no file beside the
// bundle, and starts without the module loader.

import { Worker } from 'node:worker_threads'
import { ANSWER_MAGIC, ECHO_BYTES, PING_MAGIC } from '../../base/echo.ts'
import type { Address } from '../../ports/streams.ts'

const QUEUE_BYTES_MAX = 512 * 1024
/** What a queued packet costs beside its bytes. It bounds a queue of empty packets. */
const OVERHEAD_BYTES = 512
/** Indexes of the queues' sizes. */
const INBOUND = 0
const OUTBOUND = 1
/** The smallest that V8 accepts. The thread keeps nothing. */
const YOUNG_GENERATION_MIB = 1

const PROGRAM = `
  const { parentPort: parent, workerData } = require('node:worker_threads')
  const { type, host, port, queued } = workerData
  const PING = Buffer.from([${PING_MAGIC.join()}])
  const ANSWER = Buffer.from([${ANSWER_MAGIC.join()}])
  const socket = require('node:dgram').createSocket(type)
  const report = (kind, { message, code, port }, to) =>
    parent.postMessage({ kind, message, code, port, to })
  const close = () => socket.close(() => parent.close())
  socket.on('message', (packet, from) => {
    if (packet.length === ${ECHO_BYTES} && PING.equals(packet.subarray(0, PING.length))) {
      packet.set(ANSWER)
      if (from.port !== 0) socket.send(packet, from.port, from.address, () => {})
    } else if (Atomics.load(queued, ${INBOUND}) < ${QUEUE_BYTES_MAX}) {
      Atomics.add(queued, ${INBOUND}, packet.length + ${OVERHEAD_BYTES})
      parent.postMessage({ kind: 'packet', packet, ip: from.address, port: from.port })
    }
  })
  socket.once('error', (error) => {
    report('refused', error)
    close()
  })
  socket.bind(port, host, () => {
    // A receive error counts as a lost packet.
    socket.removeAllListeners('error').on('error', () => {})
    parent.postMessage({ kind: 'bound', port: socket.address().port })
    parent.on('message', (request) => {
      if (request === 'close') return close()
      const { packet, ip, to } = request
      socket.send(packet, to.port, ip, (error) => {
        Atomics.sub(queued, ${OUTBOUND}, packet.length + ${OVERHEAD_BYTES})
        if (error) report('unsent', error, to)
      })
    })
  })`

/** An error loses its code and port when it is copied between threads, so it is sent as plain fields. */
interface Failure {
  readonly message: string
  readonly code: string | undefined
  readonly port: number | undefined
}

type Report =
  | { readonly kind: 'bound'; readonly port: number }
  | ({ readonly kind: 'refused' } & Failure)
  | ({ readonly kind: 'unsent'; readonly to: Address } & Failure)
  | {
      readonly kind: 'packet'
      readonly packet: Uint8Array
      readonly ip: string
      readonly port: number
    }

export interface SocketHandlers {
  onPacket(packet: Uint8Array, ip: string, port: number): void
  onUnsent(to: Address, error: Error): void
}

export interface SocketThread {
  readonly port: number
  /** Sends to `ip`, which is an address of `to.host`. */
  send(packet: Uint8Array, ip: string, to: Address): void
  /** Resolves when the port is free. No handler runs after the call. */
  close(): Promise<void>
}

/** Rejects with the socket's error. If the thread fails later, that is an uncaught error. */
export function bindInThread(
  type: 'udp4' | 'udp6',
  { host, port }: Address,
  handlers: SocketHandlers,
): Promise<SocketThread> {
  return new Promise((resolve, reject) => {
    const queued = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT))
    const thread = new Worker(PROGRAM, {
      eval: true,
      execArgv: [],
      env: {},
      workerData: { type, host, port, queued },
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MIB },
    })
    const exited = new Promise<void>((done) => thread.once('exit', () => done()))
    let isClosed = false
    const send: SocketThread['send'] = (packet, ip, to) => {
      if (isClosed || Atomics.load(queued, OUTBOUND) >= QUEUE_BYTES_MAX) return
      Atomics.add(queued, OUTBOUND, packet.length + OVERHEAD_BYTES)
      // Copy, because a message takes the whole buffer behind a view.
      thread.postMessage({ packet: new Uint8Array(packet), ip, to }, [])
    }
    const close = (): Promise<void> => {
      if (!isClosed) thread.postMessage('close', [])
      isClosed = true
      return exited
    }
    thread.once('error', reject)
    thread.on('message', (report: Report) => {
      if (isClosed) return
      switch (report.kind) {
        case 'bound':
          thread.removeListener('error', reject)
          return resolve({ port: report.port, send, close })
        case 'refused':
          return void exited.then(() => reject(errorOf(report)))
        case 'unsent':
          return handlers.onUnsent(report.to, errorOf(report))
        case 'packet':
          Atomics.sub(queued, INBOUND, report.packet.length + OVERHEAD_BYTES)
          return handlers.onPacket(report.packet, report.ip, report.port)
      }
    })
  })
}

function errorOf({ message, code, port }: Failure): Error {
  return Object.assign(new Error(message), { code, port })
}
