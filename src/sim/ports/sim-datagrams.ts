// Simulated UDP. Packets are lost, duplicated, delayed or reordered according to link conditions.

import { ANSWER_MAGIC, PING_MAGIC, readEcho, writeEcho } from '../../base/echo.ts'
import type { Prng } from '../../base/prng.ts'
import type { DatagramSocket, Datagrams } from '../../ports/datagrams.ts'
import type { Address, Listener } from '../../ports/streams.ts'
import type { SimClock } from './clock.ts'
import type { Gate } from './gate.ts'
import type { Link } from './links.ts'

export interface PacketCounts {
  lostPackets: number
  doubledPackets: number
  overtakenPackets: number
}

type OnPacket = (packet: Uint8Array, from: Address) => void

/** Size of the kernel's receive buffer. */
const UNREAD_BYTES_MAX = 208 * 1024

export interface PacketWorld {
  readonly clock: SimClock
  readonly gate: Gate
  readonly rng: Prng
  readonly counts: PacketCounts
  readonly link: (from: string, to: string) => Link
  readonly bind: (address: Address, receiver: OnPacket) => Listener
  readonly receiverAt: (to: Address) => OnPacket | undefined
}

export function simDatagrams(world: PacketWorld): Datagrams {
  return {
    bind: async (address, onPacket): Promise<DatagramSocket> => {
      const deliver = gated(world, onPacket)
      const answerLater = gated(world, (nonce, to) =>
        socket.send(writeEcho(ANSWER_MAGIC, nonce), to),
      )
      const bound = world.bind(address, (packet, from) => {
        const nonce = readEcho(PING_MAGIC, packet)
        if (nonce === undefined) deliver(packet, from)
        else if (world.gate.threadsRun) socket.send(writeEcho(ANSWER_MAGIC, nonce), from)
        else answerLater(nonce, from)
      })
      /** Latest scheduled arrival time, by destination host. */
      const arrivals = new Map<string, number>()
      let open = true
      const socket: DatagramSocket = {
        address: bound.address,
        send: (packet, to) => {
          if (open) send(world, packet, bound.address, to, arrivals)
        },
        close: () => {
          open = false
          return bound.close()
        },
      }
      return socket
    },
  }
}

function gated({ gate, counts }: PacketWorld, onPacket: OnPacket): OnPacket {
  let unreadBytes = 0
  return (packet, from) => {
    if (gate.held && unreadBytes + packet.length > UNREAD_BYTES_MAX) {
      counts.lostPackets++
      return
    }
    unreadBytes += packet.length
    gate.pass(() => {
      unreadBytes -= packet.length
      onPacket(packet, from)
    })
  }
}

function send(
  { clock, rng, counts, link, receiverAt }: PacketWorld,
  packet: Uint8Array,
  from: Address,
  to: Address,
  arrivals: Map<string, number>,
): void {
  const path = link(from.host, to.host)
  const { packetLoss, packetDoubling, packetBytesMax, dropsDatagrams } = path.conditions
  const isFiltered = dropsDatagrams || packet.length > packetBytesMax
  if (rng.float() < packetLoss || !path.passes || path.isCongested || isFiltered) {
    counts.lostPackets++
    return
  }
  const copies = rng.float() < packetDoubling ? 2 : 1
  counts.doubledPackets += copies - 1
  for (let i = 0; i < copies; i++) {
    // Copy, because the receiver may modify the packet.
    const copy = packet.slice()
    const ms = path.delay(packet.length)
    const at = clock.monotonic() + ms
    if (at < (arrivals.get(to.host) ?? 0)) counts.overtakenPackets++
    else arrivals.set(to.host, at)
    clock.after(ms, () => {
      if (path.passes) receiverAt(to)?.(copy, from)
      else counts.lostPackets++
    })
  }
}
