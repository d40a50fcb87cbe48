// A consumer group for the elastic scenario. One member stays and another joins and leaves. The
// group must skip no record and never restart a partition before an acknowledged commit.

import { EastGuardError } from '../../../base/errors.ts'
import { sleep } from '../../../base/timing.ts'
import type { GroupConsumer } from '../../../client/group/api.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { RecordChecker } from '../../checkers/records.ts'
import type { Context } from '../../context.ts'
import type { ProcessPorts } from '../../process.ts'
import { codeOf, connectClient } from '../client.ts'

const HOST = 'g1'
const VISIT_MS = 7000
/** A member commits explicitly once per this many records. */
const COMMIT_EVERY = 40

export class GroupReader {
  records = 0
  private readonly context: Context
  private readonly ports: ProcessPorts
  private readonly checker: RecordChecker
  private readonly topic: string
  private readonly reached = new Map<number, number>()
  private readonly committed = new Map<number, number>()
  private readonly members = new Set<GroupConsumer>()
  private ended = false

  constructor(context: Context, checker: RecordChecker, topic: string) {
    this.context = context
    this.ports = context.cluster.clientPorts(HOST)
    this.checker = checker
    this.topic = topic
  }

  get caughtUp(): boolean {
    return this.checker.hasReached(this.topic, this.reached)
  }

  async work(): Promise<void> {
    await Promise.all([this.runMember(false), this.runMember(true)])
  }

  end(): void {
    this.ended = true
    for (const member of this.members) this.close(member)
  }

  private close(member: GroupConsumer): void {
    member.close().catch(codeOf)
  }

  private async runMember(leaves: boolean): Promise<void> {
    const { topic, ports } = this
    const client = connectClient(this.context, HOST, ports)
    while (!this.ended) {
      const member = client.consumer({ topic, group: 'readers' })
      this.members.add(member)
      if (leaves) ports.clock.after(VISIT_MS, () => this.close(member))
      await this.read(member).catch((error: unknown) => {
        const what = `a group member failed with ${codeOf(error)}`
        if (
          error instanceof EastGuardError &&
          error.retriable &&
          exempt('member-exits-on-time-out')
        )
          this.context.trace(what)
        else this.context.violation(what)
      })
      this.members.delete(member)
      if (!this.ended) await sleep(ports.clock, VISIT_MS)
    }
  }

  private async read(member: GroupConsumer): Promise<void> {
    const { checker, topic } = this
    for await (const { partition, offset, value } of member) {
      const reached = this.reached.get(partition) ?? 0
      const committed = this.committed.get(partition) ?? 0
      if (offset > reached || offset < committed) {
        checker.reportViolation(
          topic,
          partition,
          offset,
          `the group had read up to ${reached} and committed ${committed}`,
        )
      }
      checker.onRead(topic, partition, offset, value ?? new Uint8Array(0))
      this.reached.set(partition, Math.max(reached, offset + 1))
      if (++this.records % COMMIT_EVERY !== 0) continue
      await member
        .commit([{ topic, partition, offset }])
        .then(() => this.committed.set(partition, offset), codeOf)
    }
  }
}
