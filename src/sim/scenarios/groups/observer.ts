// Polls the committed offsets, and sends a delayed commit of the previous owner whenever a
// partition is acquired. Random network delays would rarely make a commit race with the claim.

import { type Deadline, deadlineIn, sleep } from '../../../base/timing.ts'
import { GroupChannel } from '../../../client/group/channel.ts'
import { isTransient } from '../../../client/group/member-offsets.ts'
import { Cluster } from '../../../client/network/cluster.ts'
import { commitOffsets, fetchOffsets } from '../../../client/offsets/committed.ts'
import { WATCH_MS } from '../../../model/group/membership.ts'
import type { TopicPartition } from '../../../model/group/offsets.ts'
import { groupWatch } from '../../../wire/native/groups.ts'
import type { ProcessPorts } from '../../process.ts'
import { brokerHost, CLIENT_PORT } from '../../settings.ts'
import type { GroupChecker } from './checker.ts'
import { BROKERS, GROUP } from './plan.ts'

const POLL_MS = 300
const TIMEOUT_MS = 3000

export class Observer {
  private readonly cluster: Cluster
  private readonly checker: GroupChecker
  private incarnation = 0

  constructor(ports: ProcessPorts, checker: GroupChecker) {
    this.checker = checker
    this.cluster = new Cluster(ports, {
      seeds: Array.from({ length: BROKERS }, (_, i) => ({
        host: brokerHost(i),
        port: CLIENT_PORT,
      })),
      clientName: 'observer',
      connectTimeoutMs: 300,
      requestTimeoutMs: TIMEOUT_MS,
      backoffMs: 20,
      backoffMaxMs: 500,
    })
  }

  start(): void {
    void this.pollOffsets()
    void this.watchGroup()
  }

  private async pollOffsets(): Promise<void> {
    for (;;) {
      await sleep(this.cluster.ports.clock, POLL_MS)
      const stored = await fetchOffsets(this.cluster, GROUP, this.deadline()).catch(ignoreTransient)
      if (stored === undefined) continue
      this.incarnation = stored.incarnation
      for (const each of stored.offsets) this.checker.of(each).onFetched(each.offset)
    }
  }

  private async watchGroup(): Promise<void> {
    const channel = new GroupChannel(this.cluster, { group: GROUP, sessionTimeoutMs: TIMEOUT_MS })
    for (let version = -1; ; ) {
      const { response } = await channel.call(
        groupWatch,
        { group: GROUP, version },
        this.deadline(Infinity),
        WATCH_MS,
      )
      if (!('changes' in response)) {
        version = response.version
        await sleep(this.cluster.ports.clock, POLL_MS)
        continue
      }
      for (const { offset, message } of response.changes) {
        version = offset
        if (message.kind !== 'acquire') continue
        for (const id of message.partitions) void this.commitLate(id, offset).catch(ignoreTransient)
      }
    }
  }

  private async commitLate(id: TopicPartition, newEpoch: number): Promise<void> {
    const { clock, random } = this.cluster.ports
    const history = this.checker.of(id)
    const { epoch, processed: offset, stored } = history
    if (epoch < 0 || epoch >= newEpoch || offset === stored) return
    this.checker.count('delayed commits')
    if (random.float() < 0.3) await sleep(clock, 50)
    const offsets = [{ ...id, epoch, offset, metadata: '' }]
    await commitOffsets(
      this.cluster,
      { group: GROUP, incarnation: this.incarnation, rewind: false, offsets },
      this.deadline(),
    )
    history.onCommitted(epoch, offset)
  }

  private deadline(ms: number = TIMEOUT_MS): Deadline {
    return deadlineIn(this.cluster.ports.clock, ms)
  }
}

export function ignoreTransient(error: unknown): undefined {
  if (!isTransient(error)) throw error
  return undefined
}
