// Tests round trips to a peer on both ports. A path whose MTU is misconfigured passes handshakes,
// pings and heartbeats, so the probe of the data port exceeds a jumbo frame. The probe of the
// cluster port is small, because a lost packet would block the votes and fences that the cluster
// needs to fail over from the broker.

import { EastGuardError } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import type { Scope } from '../../base/scope.ts'
import type { PeerPort } from '../../model/cluster/faults.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Timer } from '../../ports/clock.ts'
import type { LinkProbe } from '../../wire/peer/segments.ts'
import type { PeerMessage } from '../../wire/peer/shards.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { LINK_PROBE_REPEAT_MS, LINK_PROBE_TIMEOUT_MS } from './timings.ts'

const PADDING = new Uint8Array(9216)
const ECHO = { name: 'link.probe', request: s.blob, response: s.blob }

/** The answers to the probes among `messages`. A broker gives them from the start, before it serves. */
export function answersToProbes(messages: readonly PeerMessage[]): readonly LinkProbe[] {
  const answers: LinkProbe[] = []
  for (const message of messages)
    if (message.kind === 'link-probe' && !message.isAnswer)
      answers.push({ ...message, isAnswer: true })
  return answers
}

export class LinkProber {
  private readonly scope: Scope
  private readonly calls: Pick<PeerCalls, 'call'>
  private readonly send: (to: NodeId, message: LinkProbe) => void
  private readonly waiting = new Map<number, (isAnswered: boolean) => void>()
  private nextId = 0

  constructor(
    scope: Scope,
    calls: Pick<PeerCalls, 'call' | 'register'>,
    send: (to: NodeId, message: LinkProbe) => void,
  ) {
    this.scope = scope
    this.calls = calls
    this.send = send
    calls.register(ECHO, () => PADDING)
    scope.onStop(() => {
      for (const settle of this.waiting.values()) settle(false)
    })
  }

  /** Resolves with the ports that did not answer. */
  async probe(node: NodeId): Promise<readonly PeerPort[]> {
    const [cluster, data] = await Promise.all([this.clusterPort(node), this.dataPort(node)])
    return [...(cluster ? [] : ['cluster' as const]), ...(data ? [] : ['data' as const])]
  }

  receive({ id, isAnswer }: LinkProbe): void {
    if (isAnswer) this.waiting.get(id)?.(true)
  }

  private clusterPort(node: NodeId): Promise<boolean> {
    const id = this.nextId++
    return new Promise((resolve) => {
      const settle = (isAnswered: boolean): void => {
        timer.cancel()
        repeat?.cancel()
        this.waiting.delete(id)
        resolve(isAnswered)
      }
      const timer = this.scope.clock.after(LINK_PROBE_TIMEOUT_MS, () => settle(false))
      this.waiting.set(id, settle)
      let repeat: Timer | undefined
      // A link that is between two dials drops what it is given.
      const send = (): void => {
        repeat = this.scope.clock.after(LINK_PROBE_REPEAT_MS, send)
        this.send(node, { kind: 'link-probe', id, isAnswer: false })
      }
      send()
    })
  }

  async dataPort(node: NodeId): Promise<boolean> {
    try {
      await this.calls.call(node, ECHO, PADDING, LINK_PROBE_TIMEOUT_MS)
      return true
    } catch (error) {
      if (!(error instanceof EastGuardError)) throw error
      return false
    }
  }
}
