// Polls the committed offsets, and sends a delayed commit of the previous owner whenever a
// partition is acquired. Random network delays would rarely make a commit race with the claim.

import { type Deadline, deadlineIn, sleep } from '../../../base/timing.ts'
import { GroupChannel } from '../../../client/group/channel.ts'
import { Cluster } from '../../../client/network/cluster.ts'
import { commitOffsets, fetchOffsets } from '../../../client/offsets/committed.ts'
import type { TopicPartition } from '../../../model/group/offsets.ts'
import { GROUP_WATCH_MS } from '../../../model/group/timings.ts'
import { groupWatch } from '../../../wire/native/groups.ts'
import type { GroupChecker } from '../../checkers/native-group.ts'
import type { Context } from '../../context.ts'
import { CLIENT_PORT } from '../../settings.ts'
import { ignoreTransient } from '../client.ts'
import { WORKERS } from '../plan.ts'

const POLL_MS = 300
const TIMEOUT_MS = 3000

export class Observer {
  private readonly context: Context
  private readonly cluster: Cluster
  private readonly checker: GroupChecker
  private incarnation = 0

  constructor(context: Context, checker: GroupChecker) {
    this.context = context
    this.checker = checker
    this.cluster = new Cluster(context.cluster.clientPorts('observer'), {
      seeds: context.cluster.machines.map(({ host }) => ({ host, port: CLIENT_PORT })),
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
      const stored = await fetchOffsets(this.cluster, WORKERS, this.deadline()).catch(
        ignoreTransient,
      )
      if (stored === undefined) continue
      this.incarnation = stored.incarnation
      for (const each of stored.offsets) this.checker.of(each).onFetched(each.offset)
    }
  }

  private async watchGroup(): Promise<void> {
    const channel = new GroupChannel(this.cluster, { group: WORKERS, sessionTimeoutMs: TIMEOUT_MS })
    for (let version = -1; ; ) {
      const { response } = await channel.call(
        groupWatch,
        { group: WORKERS, version },
        this.deadline(Infinity),
        GROUP_WATCH_MS,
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
    this.context.count('delayed commits')
    if (random.float() < 0.3) await sleep(clock, 50)
    const offsets = [{ ...id, epoch, offset, metadata: '' }]
    await commitOffsets(
      this.cluster,
      { group: WORKERS, incarnation: this.incarnation, rewind: false, offsets },
      this.deadline(),
    )
    history.onCommitted(epoch, offset)
  }

  private deadline(ms: number = TIMEOUT_MS): Deadline {
    return deadlineIn(this.cluster.ports.clock, ms)
  }
}
