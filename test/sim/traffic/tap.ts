// Counts what brokers send to each other, by decoding the bytes that they hand to the network.

import { concatBytes } from '../../../src/base/bytes.ts'
import { ByteReader } from '../../../src/base/cursor.ts'
import type { Datagrams } from '../../../src/ports/datagrams.ts'
import type { Connection, Streams } from '../../../src/ports/streams.ts'
import { CLUSTER_PORT } from '../../../src/sim/cluster/machines.ts'
import { openFrame as openDataFrame } from '../../../src/wire/data/frame.ts'
import { DATA_HEADERS } from '../../../src/wire/data/messages.ts'
import { readMessage } from '../../../src/wire/peer/codec.ts'
import { FRAME, openFrame } from '../../../src/wire/peer/frame.ts'
import { node } from '../../unit/core/metadata/support.ts'

export interface Count {
  messages: number
  bytes: number
}

/** Requests and their responses count as one kind. */
const KINDS: Readonly<Record<string, string>> = {
  'heartbeat-acks': 'heartbeats',
  'lease-request': 'leases',
  'lease-answer': 'leases',
  'feed-request': 'feed',
}
const ANY_NODE = node(1)

export class TrafficTap {
  readonly counts: Map<string, Count> = new Map()
  counting = false

  /** Watches the cluster port and `dataPort`. Records and their acknowledgements are left out. */
  streams(inner: Streams, dataPort: number): Streams {
    const watch = (connection: Connection, port: number): Connection => {
      if (port !== CLUSTER_PORT && port !== dataPort) return connection
      const write = connection.write.bind(connection)
      connection.write = (buffers) => {
        const r = new ByteReader(concatBytes(this.counting ? buffers : []))
        while (r.left > 0) this.countFrame(r.raw(r.u32()))
        return write(buffers)
      }
      return connection
    }
    return {
      listen: (at, accept) => inner.listen(at, (connection) => accept(watch(connection, at.port))),
      connect: async (to, options) => watch(await inner.connect(to, options), to.port),
    }
  }

  datagrams(inner: Datagrams): Datagrams {
    return {
      bind: async (address, onPacket) => {
        const socket = await inner.bind(address, onPacket)
        const send = socket.send.bind(socket)
        socket.send = (packet, to) => {
          if (this.counting) this.add('swim', packet.length)
          send(packet, to)
        }
        return socket
      },
    }
  }

  private countFrame(frame: Uint8Array): void {
    const kind = frame[4] ?? 0
    const bytes = 4 + frame.length
    if (kind === FRAME.MESSAGES) this.countMessages(openFrame(frame).body, bytes)
    else if (kind === FRAME.SYNC || kind === FRAME.SYNC_ANSWER) this.add('swim', bytes)
    else if (kind <= FRAME.PONG) this.add('keep-alive', bytes)
    else if (openDataFrame(frame).kind === DATA_HEADERS.watermarks.tag)
      this.add('watermarks', bytes)
  }

  /** The frame's header counts towards its first message. */
  private countMessages(body: ByteReader, frameBytes: number): void {
    for (let left = frameBytes; left > 0; left = body.left) {
      const { kind } = readMessage(body, ANY_NODE, ANY_NODE)
      this.add(KINDS[kind] ?? kind, left - body.left)
    }
  }

  private add(kind: string, bytes: number): void {
    const count = this.counts.get(kind) ?? { messages: 0, bytes: 0 }
    count.messages++
    count.bytes += bytes
    this.counts.set(kind, count)
  }
}
