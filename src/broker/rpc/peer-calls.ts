// Request-response calls between brokers, on the data port. Calls to one broker start in the order
// in which they were made, and run at most once. They carry no principal: the broker that the
// client is connected to authorises the request before it calls another.

import { EastGuardError } from '../../base/errors.ts'
import type { Scope } from '../../base/scope.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Timer } from '../../ports/clock.ts'
import { dataFrame } from '../../wire/data/codec.ts'
import type { Call, Reply } from '../../wire/data/messages.ts'
import { brokerStopping, throwIfStopped, toEastGuardError } from '../common/errors.ts'
import { PEER_CALL_TIMEOUT_MS_MAX, PEER_CONNECT_MS } from '../common/timings.ts'
import type { Flow, Lane } from '../transport/data/types.ts'
import { type BrokerNamer, byNodeId } from './broker-name.ts'
import { CALL_BYTES_MAX, CALLS_MAX, CallServer, checkBodySize } from './call-server.ts'
import { decodeBody, ERROR_CODEC, encodeBody, type PeerHandler, type PeerMethod } from './method.ts'

type Outcome = Pick<Reply, 'failed' | 'body'> | EastGuardError

/** Calls `onMet` at most once, perhaps before it returns. Returns a function that cancels it. */
export type Condition = (onMet: () => void) => () => void

interface PendingCall {
  readonly id: number
  readonly method: string
  readonly body: Uint8Array
  readonly deadline: number
  readonly timer: Timer
  resolve(outcome: Outcome): void
}

/** The unfinished calls to one broker. Exists only while there are any. */
interface Target {
  readonly calls: Map<number, PendingCall>
  readonly unsent: Set<PendingCall>
  bytes: number
  flow?: Flow
  connectTimer?: Timer
}

export class PeerCalls {
  readonly nodeId: NodeId
  readonly nameOf: BrokerNamer
  private readonly scope: Scope
  private readonly links: Lane
  private readonly server: CallServer
  private readonly bulk: PeerCalls | undefined
  private readonly targets = new Map<NodeId, Target>()
  private readonly connected = new Set<NodeId>()
  private nextId = 0

  constructor(nodeId: NodeId, scope: Scope, links: Lane, nameOf: BrokerNamer = byNodeId) {
    this.nameOf = nameOf
    this.nodeId = nodeId
    this.scope = scope
    this.links = links
    this.server = new CallServer(links, nameOf)
    this.bulk = links.bulk && new PeerCalls(nodeId, scope, links.bulk, nameOf)
    links.onLink((node, direction, up) => {
      if (direction === 'in') this.server.onLinkChanged(node)
      else if (up) this.connected.add(node)
      else this.onDisconnected(node)
    })
    scope.onStop(() => {
      for (const [node, { calls }] of this.targets) {
        for (const id of calls.keys()) this.settle(node, id, brokerStopping())
      }
    })
  }

  register<Q, R>(method: PeerMethod<Q, R>, handler: PeerHandler<Q, R>): void {
    if (method.bulk === true && this.bulk !== undefined) return this.bulk.register(method, handler)
    this.server.register(method.name, async (body, call) =>
      encodeBody(method.response, await handler(decodeBody(method.request, body), call)),
    )
  }

  /**
   * Calls a broker, which may be this one. Rejects with the handler's error; with CONNECTION_FAILED
   * or TOO_MANY_REQUESTS if the handler did not run; or with TIMEOUT, CONNECTION_LOST or
   * BROKER_STOPPED if it may have run. `giveUp` ends the call as a lost connection would.
   */
  async call<Q, R>(
    to: NodeId,
    method: PeerMethod<Q, R>,
    request: Q,
    timeoutMs: number,
    giveUp?: Condition,
  ): Promise<R> {
    if (method.bulk === true && this.bulk !== undefined)
      return this.bulk.call(to, method, request, timeoutMs, giveUp)
    this.throwIfStopped()
    const busy = this.targets.get(to)
    if (busy !== undefined && (busy.calls.size >= CALLS_MAX || busy.bytes >= CALL_BYTES_MAX)) {
      throw new EastGuardError(
        'TOO_MANY_REQUESTS',
        `too many calls to ${this.nameOf(to)} are waiting for a response`,
      )
    }
    const body = encodeBody(method.request, request)
    checkBodySize(method.name, body)
    const waitMs = Math.min(Math.max(0, Math.ceil(timeoutMs)), PEER_CALL_TIMEOUT_MS_MAX)
    const id = this.nextId++
    const sent = this.send(to, id, method.name, body, waitMs)
    const cancel = to === this.nodeId ? undefined : giveUp?.(() => this.lose(to, id))
    const outcome = await sent
    cancel?.()
    if (outcome instanceof EastGuardError) throw outcome
    if (outcome.failed) throw decodeBody(ERROR_CODEC, outcome.body)
    return decodeBody(method.response, outcome.body)
  }

  receive(from: NodeId, message: Call | Reply): void {
    if (message.bulk === true && this.bulk !== undefined) this.bulk.receive(from, message)
    else if (message.kind === 'call') void this.server.receive(from, message)
    else this.settle(from, message.id, message)
  }

  isConnected(node: NodeId): boolean {
    return this.connected.has(node)
  }

  throwIfStopped(): void {
    throwIfStopped(this.scope)
  }

  private send(
    to: NodeId,
    id: number,
    method: string,
    body: Uint8Array,
    timeoutMs: number,
  ): Promise<Outcome> {
    const target = this.targets.get(to) ?? this.addTarget(to)
    const deadline = this.scope.clock.monotonic() + timeoutMs
    const timer = this.scope.after(timeoutMs, () => {
      const message = `${this.nameOf(to)} did not respond to ${method} within ${timeoutMs} ms`
      this.settle(to, id, new EastGuardError('TIMEOUT', message))
    })
    return new Promise((resolve) => {
      const call = { id, method, body, deadline, timer, resolve }
      target.calls.set(id, call)
      target.bytes += body.length
      if (target.flow !== undefined) {
        target.unsent.add(call)
        target.flow.ready()
        return
      }
      this.server.run(method, body, { from: to, timeoutMs }).then(
        (response) => this.settle(to, id, { failed: false, body: response }),
        (error: unknown) => this.settle(to, id, toEastGuardError(error)),
      )
    })
  }

  private addTarget(node: NodeId): Target {
    const target: Target = { calls: new Map(), unsent: new Set(), bytes: 0 }
    this.targets.set(node, target)
    if (node === this.nodeId) return target
    const fill = (budgetBytes: number): Uint8Array[] => this.takeUnsent(target, budgetBytes)
    target.flow = this.links.flow(node, { direction: 'out', bulk: false, fill })
    if (this.connected.has(node)) return target
    target.connectTimer = this.scope.after(PEER_CONNECT_MS, () => {
      if (!this.connected.has(node)) this.onDisconnected(node)
    })
    return target
  }

  private takeUnsent({ unsent }: Target, budgetBytes: number): Uint8Array[] {
    const frames: Uint8Array[] = []
    const now = this.scope.clock.monotonic()
    let bytes = 0
    for (const call of unsent) {
      unsent.delete(call)
      const timeoutMs = Math.max(0, Math.ceil(call.deadline - now))
      frames.push(...dataFrame({ ...call, kind: 'call', timeoutMs }))
      bytes += call.body.length
      if (bytes >= budgetBytes) break
    }
    return frames
  }

  private onDisconnected(node: NodeId): void {
    this.connected.delete(node)
    for (const id of this.targets.get(node)?.calls.keys() ?? []) this.lose(node, id)
  }

  private lose(node: NodeId, id: number): void {
    const target = this.targets.get(node)
    const call = target?.calls.get(id)
    if (target === undefined || call === undefined) return
    const error = target.unsent.has(call)
      ? new EastGuardError('CONNECTION_FAILED', `${this.nameOf(node)} is unreachable`)
      : new EastGuardError('CONNECTION_LOST', `lost the connection to ${this.nameOf(node)}`)
    this.settle(node, id, error)
  }

  private settle(node: NodeId, id: number, outcome: Outcome): void {
    const target = this.targets.get(node)
    const call = target?.calls.get(id)
    if (target === undefined || call === undefined) return
    target.calls.delete(id)
    target.unsent.delete(call)
    target.bytes -= call.body.length
    call.timer.cancel()
    call.resolve(outcome)
    if (target.calls.size > 0) return
    this.targets.delete(node)
    target.connectTimer?.cancel()
    target.flow?.close()
  }
}
