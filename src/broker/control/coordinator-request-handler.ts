// Serves coordinator requests on the local replicas and sends their reports.
//
//   ask-end, end-refused, fence, count-intact, stage-order, stage-after-gap, inspect ──> Replicas
//     ├─> fence-answer, intact-count, inspect-answer    to the requester
//     └─> give-end, stage-report                        to the topic's current coordinator

import { EastGuardError } from '../../base/errors.ts'
import { shardOfTopic } from '../../model/cluster/shards.ts'
import type { NodeId } from '../../model/ids.ts'
import { keyText, type SegmentKey } from '../../model/segment/key.ts'
import { DiskError } from '../../ports/disk.ts'
import type { Log } from '../../ports/log.ts'
import type { SegmentMessage } from '../../wire/peer/segments.ts'
import type { ControlOptions } from '../coordinator/types.ts'
import type { ReplicaHooks, Replicas } from '../range/types.ts'

/** Messages from a coordinator to a replica. */
export type CoordinatorRequest = Extract<
  SegmentMessage,
  {
    readonly kind:
      | 'ask-end'
      | 'end-refused'
      | 'fence'
      | 'count-intact'
      | 'stage-order'
      | 'stage-after-gap'
      | 'inspect'
  }
>

export class CoordinatorRequestHandler {
  readonly hooks: Required<Pick<ReplicaHooks, 'onEndProposed' | 'onStaged'>>
  private readonly replicas: Replicas
  private readonly boot: number
  private readonly log: Log
  private readonly send: (to: NodeId, message: SegmentMessage) => void
  /** Requests in progress, so that a retry does not start a duplicate. */
  private readonly inFlight = new Set<string>()

  constructor(options: ControlOptions, send: (to: NodeId, message: SegmentMessage) => void) {
    const { shards, boot } = options
    this.replicas = options.replicas
    this.boot = boot
    this.log = options.ports.log
    this.send = send
    const notifyCoordinator = (key: SegmentKey, message: SegmentMessage): void => {
      const leader = shards.leaderOf(shardOfTopic(key.topicId, shards.count))
      // With no known coordinator the report is dropped and retried later.
      if (leader !== undefined) send(leader.node, message)
    }
    this.hooks = {
      onEndProposed: (key, given) => notifyCoordinator(key, { kind: 'give-end', key, boot, given }),
      onStaged: (key, token, report) =>
        notifyCoordinator(key, { kind: 'stage-report', key, token, report }),
    }
  }

  receive(from: NodeId, message: CoordinatorRequest): void {
    const { replicas, boot } = this
    const { key } = message
    switch (message.kind) {
      case 'ask-end':
        return replicas.requestRoll(key, message.attempt, message.why)
      case 'end-refused':
        return replicas.onRollRefused(key, message.code, message.text)
      case 'stage-order':
        return replicas.stage(message)
      case 'stage-after-gap':
        return replicas.stage({ tailFrom: message.end, ...message })
      case 'fence':
        return this.answer(from, message, async () => {
          const answer = await replicas.fence(key)
          return { kind: 'fence-answer', key, answer }
        })
      case 'count-intact':
        return this.answer(from, message, async () => {
          const entries = await replicas.countIntact(key)
          return { kind: 'intact-count', key, boot, entries }
        })
      case 'inspect':
        if (this.inFlight.has(nameOf(from, message))) {
          const answer = { kind: 'reading', digested: replicas.digestedBlocks() } as const
          return this.send(from, { kind: 'inspect-answer', key, boot, answer })
        }
        return this.answer(from, message, async () => {
          const answer = await replicas.inspect(key)
          return { kind: 'inspect-answer', key, boot, answer }
        })
    }
  }

  private answer(
    from: NodeId,
    request: CoordinatorRequest,
    find: () => Promise<SegmentMessage>,
  ): void {
    const name = nameOf(from, request)
    if (this.inFlight.has(name)) return
    this.inFlight.add(name)
    find().then(
      (answer) => {
        this.inFlight.delete(name)
        this.send(from, answer)
      },
      (error: unknown) => {
        this.inFlight.delete(name)
        // No error response is needed: a disk failure stops the broker, which peers detect.
        if (!(error instanceof EastGuardError || error instanceof DiskError)) throw error
        const { topicId, range, segment } = request.key
        const fields = { topicId, range, segment, node: from, why: error.message }
        this.log.debug(`could not serve a shard leader's ${request.kind} request`, fields)
      },
    )
  }
}

function nameOf(from: NodeId, { kind, key }: CoordinatorRequest): string {
  return `${kind} ${keyText(key)} ${from}`
}
