// Appends markers to the partitions that this broker leads.

import { fromHex } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import type * as s from '../../base/schema.ts'
import { firstDirtyOffset } from '../../core/metadata/compaction.ts'
import type { TopicPartition } from '../../model/group/offsets.ts'
import { SYSTEM_PARTITIONS } from '../../model/segment/state-section.ts'
import { encodeMarker } from '../../model/transaction/marker.ts'
import type { ProducerEpoch } from '../../model/transaction/types.ts'
import type { Clock } from '../../ports/clock.ts'
import { collectResults } from '../api/append.ts'
import { ACKS_ALL, KEY_HASH_MAX } from '../common/sinks.ts'
import { type BarrierLog, needsBarrier, passBarrier } from '../range/barrier.ts'
import type { RangeLeader } from '../range/leader.ts'
import type { TopicRuntimes } from '../range/topic-runtimes.ts'
import type { CoordinatorCalls } from './coordinator-calls.ts'
import type { WRITE_MARKERS } from './methods.ts'
import { MARKER_APPEND_MS } from './timings.ts'

/** Below the serial of every transaction. */
const NO_SERIAL = 0

interface Dependencies {
  readonly clock: Clock
  readonly metadata: BarrierLog
  readonly runtimes: TopicRuntimes
  readonly coordinators: Pick<CoordinatorCalls, 'isEnding' | 'findOwner'>
  /** Starts a group commit. */
  commit(): void
}

interface Outcome extends ProducerEpoch {
  readonly serial: number
  readonly commit: boolean
}

export class MarkerWriter {
  private readonly deps: Dependencies
  private isCommitDue = false

  constructor(deps: Dependencies) {
    this.deps = deps
  }

  /** Returns for each partition whether it has the marker. */
  async write(request: s.ValueOf<typeof WRITE_MARKERS.request>): Promise<boolean[]> {
    const { transactionalId, producerId, serial, partitions } = request
    await Promise.all(partitions.flatMap((each) => this.loading(each) ?? []))
    // One answer serves all partitions, because each of them asks in this turn.
    let isEnding: Promise<boolean> | undefined
    const confirm = async (): Promise<{ serial: number } | undefined> => {
      isEnding ??= this.deps.coordinators.isEnding({ transactionalId, serial })
      return (await isEnding) ? { serial } : undefined
    }
    const results = partitions.map(async (each) => {
      const { partition } = each
      const leader = this.leaderOf(each)
      const isOpen = leader.replica.state?.transactionsOf(partition)?.open.has(producerId) === true
      // An earlier leader verified the open transaction, which may be a later one.
      if (isOpen && leader.transactions.find(partition, producerId) === undefined) {
        if ((await leader.transactions.verify(partition, producerId, confirm)) === undefined) return
      }
      await this.append(each, request)
    })
    return (await Promise.allSettled(results)).map(({ status }) => status === 'fulfilled')
  }

  /** See TransactionsApi.abortHanging. */
  async abortHanging(target: TopicPartition): Promise<number> {
    const { partition } = target
    const leader = this.leaderOf(target)
    const error = needsBarrier(leader) ? await passBarrier(this.deps.metadata, leader) : undefined
    if (error !== undefined) throw error
    await this.loading(target)
    const { replica, transactions } = this.leaderOf(target)
    const where = `partition ${partition} of topic ${replica.topic.name}`
    if (replica.state === undefined) throw new EastGuardError('NOT_READY', `${where} is loading`)
    const open = replica.state.transactionsOf(partition)?.oldest
    if (open === undefined)
      throw new EastGuardError('INVALID_TRANSACTION_STATE', `${where} has no open transaction`, {
        hint: '',
      })
    const { producerId, epoch, firstOffset } = open
    const serial = transactions.find(partition, producerId)?.serial ?? NO_SERIAL
    await transactions.verify(partition, producerId, async () => {
      const owners = Array.from({ length: SYSTEM_PARTITIONS }, (_, logPartition) =>
        this.deps.coordinators.findOwner({ logPartition, producerId, ...target }),
      )
      const owner = (await Promise.all(owners)).find((id) => id !== undefined)
      if (owner === undefined) return { serial }
      const message = `the oldest transaction of ${where} belongs to transactional id '${owner}'`
      throw new EastGuardError('INVALID_TRANSACTION_STATE', message, {
        hint: 'it is not hanging; to abort it, give abort-transaction that id',
      })
    })
    await this.append(target, { producerId, epoch, serial, commit: false })
    return firstOffset
  }

  private loading({ topicId, partition }: TopicPartition): Promise<void> | undefined {
    const replica = this.deps.runtimes.get(topicId)?.leaderOf(partition)?.replica
    return replica?.ensureLoaded()?.catch(() => {})
  }

  private leaderOf({ topicId, partition }: TopicPartition): RangeLeader {
    const leader = this.deps.runtimes.get(topicId)?.leaderOf(partition)
    if (leader !== undefined) return leader
    throw new EastGuardError('NOT_LEADER', `another broker leads partition ${partition}`)
  }

  private async append(target: TopicPartition, outcome: Outcome): Promise<void> {
    const { topicId, partition } = target
    const leader = this.leaderOf(target)
    const { topic, state } = leader.replica
    const index = state
      ?.transactionsOf(partition)
      ?.indexUpdate(topic.policy.partitions, firstDirtyOffset(topic, partition))
    const timeMs = Math.floor(this.deps.clock.wall())
    const { sink, done } = collectResults(1)
    leader.produce({
      topicIdBytes: fromHex(topicId),
      topicIdAt: 0,
      partition,
      batch: encodeMarker(outcome, { commit: outcome.commit, index }, timeMs),
      leastKeyHash: 0,
      greatestKeyHash: KEY_HASH_MAX,
      acks: ACKS_ALL,
      timeoutMs: MARKER_APPEND_MS,
      deadline: 0,
      sink,
      slot: 0,
      markerSerial: outcome.serial,
    })
    this.commitSoon()
    const [result] = await done
    if (result instanceof EastGuardError) throw result
  }

  /** After the other markers of this call, so that they share a sync. */
  private commitSoon(): void {
    if (this.isCommitDue) return
    this.isCommitDue = true
    void Promise.resolve().then(() => {
      this.isCommitDue = false
      this.deps.commit()
    })
  }
}
