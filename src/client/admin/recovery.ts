// Implements the recovery calls of Admin.

import { EastGuardError, messageOf } from '../../base/errors.ts'
import type { Deadline } from '../../base/timing.ts'
import { attributes, CONTROL, isTransactional } from '../../model/batch/header.ts'
import {
  LOST_BROKERS_MAX,
  type OrphanPage,
  type RecoveryReport,
} from '../../model/cluster/recovery.ts'
import { describeCluster } from '../../wire/native/cluster.ts'
import * as wire from '../../wire/native/recovery.ts'
import { isMissingAddon, unpack } from '../consumer/batch-decoder.ts'
import { invalidArgument, TEXT_LENGTH_MAX } from '../validation/arguments.ts'
import { flagArgument } from './arguments.ts'
import { ClusterBackups } from './backups.ts'
import type { OrphanedRecords, RecoveryAdmin } from './recovery-api.ts'
import { METADATA_RECOVERY_TIMEOUT_MS } from './timings.ts'

const CALL_OPTIONS = ['timeoutMs', 'signal']
const RECOVERING = 'recovering the metadata'

interface RecoveryRequest {
  readonly brokers: readonly string[]
  readonly dryRun: boolean
}

export abstract class ClusterRecovery extends ClusterBackups implements RecoveryAdmin {
  async recoverMetadata(
    lost: readonly (string | number)[],
    options: object = {},
  ): Promise<RecoveryReport> {
    const input = this.cluster.callOptions.check('recoverMetadata', options, [
      ...CALL_OPTIONS,
      'dryRun',
    ])
    if (
      !Array.isArray(lost) ||
      lost.length === 0 ||
      lost.length > LOST_BROKERS_MAX ||
      !lost.every(isBroker)
    )
      throw invalidArgument(
        'lost',
        lost,
        `1 to ${LOST_BROKERS_MAX} broker numbers, names or node ids are needed`,
      )
    const brokers = lost.map(String)
    const dryRun = flagArgument('dryRun', input['dryRun'])
    await this.cluster.checkSeeds(RECOVERING, this.deadlineOf(input))
    const deadline = this.deadlineOf({
      ...input,
      timeoutMs: input['timeoutMs'] ?? METADATA_RECOVERY_TIMEOUT_MS,
    })
    await this.refuseIfRunning(brokers, deadline)
    return await this.recover({ brokers, dryRun }, deadline)
  }

  private recover(request: RecoveryRequest, deadline: Deadline): Promise<RecoveryReport> {
    return this.cluster.call(RECOVERING, wire.recoverAndReport, request, deadline)
  }

  /** The survivors cannot tell a lost broker from one that is cut off, but this client may reach it. */
  private async refuseIfRunning(names: readonly string[], deadline: Deadline): Promise<void> {
    const { cluster } = this
    const { brokers } = await cluster.call(RECOVERING, describeCluster, {}, deadline)
    const lastKnown = brokers
      .filter(({ host }) => host !== '')
      .map(({ host, clientPort: port }) => ({ host, port }))
    const answering = await cluster.brokersAt([...cluster.addresses, ...lastKnown], deadline)
    // The survivors themselves refuse to give up a broker that they see alive.
    const alive = new Set<string>(
      brokers.flatMap(({ nodeId, state }) => (state === 'alive' ? nodeId : [])),
    )
    if ([...answering.keys()].every((node) => alive.has(node))) return
    const { brokers: lost } = await this.recover({ brokers: names, dryRun: true }, deadline)
    const running = lost
      .filter(({ nodeId }) => answering.has(nodeId))
      .map(
        ({ nodeId, nodeNumber, name }) =>
          `${nodeNumber} (${name || nodeId}) at ${answering.get(nodeId)}`,
      )
    if (running.length === 0) return
    throw new EastGuardError(
      'RECOVERY_REFUSED',
      `these brokers are running, although the survivors cannot reach them: ${running.join(', ')}`,
      { hint: 'repair the network between the brokers; a recovery would discard their records' },
    )
  }

  async *readOrphanedRecords(options: object = {}): AsyncIterable<OrphanedRecords> {
    const input = this.cluster.callOptions.read('readOrphanedRecords', options, CALL_OPTIONS)
    for (let at = { broker: 0, segment: 0, entry: 0 }; ; ) {
      const { page } = await this.cluster.call(
        'reading orphaned records',
        wire.readOrphans,
        at,
        this.deadlineOf(input),
      )
      if (page === undefined) return
      yield* this.decode(page)
      at = page.next
    }
  }

  async resumeCollection(options: object = {}): Promise<void> {
    const deadline = this.deadlineOf(
      this.cluster.callOptions.check('resumeCollection', options, CALL_OPTIONS),
    )
    const what = 'resuming garbage collection'
    await this.cluster.checkSeeds(what, deadline)
    await this.cluster.call(what, wire.resumeCollection, {}, deadline)
  }

  private async *decode({
    topic,
    topicId,
    batches,
    damage,
  }: OrphanPage): AsyncIterable<OrphanedRecords> {
    const none = { topic, topicId, records: [], isTransactional: false }
    const { ports, decompression } = this.cluster
    for (const { partition, batch } of batches) {
      if ((attributes(batch) & CONTROL) !== 0) continue
      const filter = { topic, partition, from: 0, end: Infinity, keySpan: undefined }
      try {
        const decoder = await unpack(batch, filter, ports.compute, decompression)
        while (!decoder.done)
          yield { ...none, records: decoder.next(), isTransactional: isTransactional(batch) }
      } catch (error) {
        if (isMissingAddon(error)) throw error
        yield { damage: messageOf(error), ...none }
      }
    }
    if (damage !== '') yield { damage, ...none }
  }
}

function isBroker(value: unknown): boolean {
  return Number.isInteger(value) || (typeof value === 'string' && value.length <= TEXT_LENGTH_MAX)
}
