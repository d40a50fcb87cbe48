// The serving side of calls between brokers: runs handlers and queues their replies.

import { assert } from '../../base/assert.ts'
import { Deque } from '../../base/collections/deque.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { BATCH_BYTES_MAX } from '../../model/limits.ts'
import { MIB } from '../../model/topic/policy.ts'
import { replyFrame } from '../../wire/data/codec.ts'
import type { Call, Reply } from '../../wire/data/messages.ts'
import { toEastGuardError } from '../common/errors.ts'
import type { Flow, Lane } from '../transport/data/types.ts'
import { type BrokerNamer, byNodeId } from './broker-name.ts'
import { type CallInfo, ERROR_CODEC, encodeBody, type PeerHandler } from './method.ts'

/** The largest request or response. */
const BODY_BYTES_MAX: number = BATCH_BYTES_MAX + MIB
/** Limits on unfinished calls, per peer and direction. One call may exceed the byte limit. */
export const CALLS_MAX = 20_000
export const CALL_BYTES_MAX: number = 64 * MIB

/** The calls received on one connection. */
interface PeerCallState {
  readonly flow: Flow
  readonly replies: Deque<Reply>
  replyBytes: number
  running: number
  requestBytes: number
}

export class CallServer {
  private readonly links: Lane
  private readonly nameOf: BrokerNamer
  private readonly handlers = new Map<string, PeerHandler<Uint8Array, Uint8Array>>()
  private readonly peers = new Map<NodeId, PeerCallState>()

  constructor(links: Lane, nameOf: BrokerNamer = byNodeId) {
    this.nameOf = nameOf
    this.links = links
  }

  register(method: string, handler: PeerHandler<Uint8Array, Uint8Array>): void {
    assert(!this.handlers.has(method), `${method} has only one handler`)
    this.handlers.set(method, handler)
  }

  /** Starts the handler synchronously, so calls start in the order of their arrival. */
  async run(method: string, body: Uint8Array, call: CallInfo): Promise<Uint8Array> {
    const handler = this.handlers.get(method)
    if (handler === undefined) {
      throw new EastGuardError('UNKNOWN_OPERATION', `the broker has no method ${method}`)
    }
    const response = await handler(body, call)
    checkBodySize(method, response)
    return response
  }

  async receive(from: NodeId, call: Call): Promise<void> {
    const state = this.stateOf(from)
    const outcome = await this.admit(state, from, call).catch(toEastGuardError)
    if (this.peers.get(from) !== state) return
    const failed = outcome instanceof EastGuardError
    const body = failed ? encodeBody(ERROR_CODEC, outcome) : outcome
    // If the peer is not reading its replies, this one is dropped and the call times out.
    if (state.replyBytes >= 2 * CALL_BYTES_MAX) return
    if (!state.replies.push({ kind: 'reply', id: call.id, failed, body })) return
    state.replyBytes += body.length
    state.flow.ready()
  }

  /** Discards the replies of the previous connection: a restarted peer reuses call ids. */
  onLinkChanged(node: NodeId): void {
    this.peers.get(node)?.flow.close()
    this.peers.delete(node)
  }

  private async admit(state: PeerCallState, from: NodeId, call: Call): Promise<Uint8Array> {
    const { method, body, timeoutMs } = call
    const bytes = state.requestBytes + state.replyBytes
    if (state.running >= CALLS_MAX || bytes >= CALL_BYTES_MAX) {
      throw new EastGuardError('TOO_MANY_REQUESTS', `too many calls from ${this.nameOf(from)}`)
    }
    state.running++
    state.requestBytes += body.length
    try {
      return await this.run(method, body, { from, timeoutMs })
    } finally {
      state.running--
      state.requestBytes -= body.length
    }
  }

  private stateOf(node: NodeId): PeerCallState {
    const state: PeerCallState = this.peers.get(node) ?? {
      flow: this.links.flow(node, {
        direction: 'in',
        bulk: false,
        fill: (n) => takeReplies(state, n),
      }),
      replies: new Deque(2 * CALLS_MAX),
      replyBytes: 0,
      running: 0,
      requestBytes: 0,
    }
    this.peers.set(node, state)
    return state
  }
}

function takeReplies(state: PeerCallState, budgetBytes: number): Uint8Array[] {
  const frames: Uint8Array[] = []
  const stopAt = state.replyBytes - budgetBytes
  while (state.replyBytes >= stopAt) {
    const reply = state.replies.shift()
    if (reply === undefined) break
    state.replyBytes -= reply.body.length
    frames.push(...replyFrame(reply))
  }
  return frames
}

export function checkBodySize(method: string, { length }: Uint8Array): void {
  if (length <= BODY_BYTES_MAX) return
  const message = `a ${method} message has ${length} bytes; the limit is ${BODY_BYTES_MAX}`
  throw new EastGuardError('FRAME_TOO_LARGE', message)
}
