// Batches segment messages into one frame per peer per event loop turn. Messages to this broker are
// looped back, so local and remote replicas are handled alike.

import { appendTo } from '../../base/collections/maps.ts'
import type { Scope } from '../../base/scope.ts'
import type { NodeId } from '../../model/ids.ts'
import type { SegmentMessage } from '../../wire/peer/segments.ts'

export interface MessageBatcherOptions {
  readonly scope: Scope
  readonly nodeId: NodeId
  /** Sends to a peer, best effort. */
  send(to: NodeId, messages: readonly SegmentMessage[]): void
  /** Delivers messages addressed to this broker. */
  receive(from: NodeId, messages: readonly SegmentMessage[]): void
}

export class MessageBatcher {
  private readonly options: MessageBatcherOptions
  private outgoing = new Map<NodeId, SegmentMessage[]>()
  private scheduled = false

  constructor(options: MessageBatcherOptions) {
    this.options = options
  }

  send(to: NodeId, message: SegmentMessage): void {
    appendTo(this.outgoing, to, message)
    if (this.scheduled) return
    this.scheduled = true
    this.options.scope.nextTurn(() => this.deliver())
  }

  private deliver(): void {
    this.scheduled = false
    const { outgoing, options } = this
    this.outgoing = new Map()
    for (const [to, messages] of outgoing) {
      if (to === options.nodeId) options.receive(to, messages)
      else options.send(to, messages)
    }
  }
}
