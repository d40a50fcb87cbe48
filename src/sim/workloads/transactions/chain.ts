// Runs the manual's exactly-once loops through the public SDK, each on the output of the one before,
// while their processes crash, close and are suspended. Each output must equal its input.

import { EastGuardError, messageOf } from '../../../base/errors.ts'
import { type Prng, prng } from '../../../base/prng.ts'
import { sleep } from '../../../base/timing.ts'
import type { Client } from '../../../client/api.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { SimProcess } from '../../process.ts'
import { expected, retry } from '../client.ts'
import { Resizer } from '../topics/resizer.ts'
import type { CombinedContext } from '../workload.ts'
import { type RestoreCheck, type Workload } from '../workload.ts'
import { Applications } from './application.ts'
import { ChainSource } from './chain-source.ts'
import {
  CHAIN_PARTITIONS,
  CHAIN_REJECTED,
  CHAIN_TOPICS,
  HandlerFailure,
  readNumbers,
  STAGES,
  type Stage,
} from './chain-stages.ts'

const POLICY = { partitions: CHAIN_PARTITIONS, retentionMs: -1, segmentEntries: 40 }
const TIERED = { remoteStorage: 'enabled', localRetentionMs: 0 } as const
const PROCESS_MS_MAX = 40_000
const SUSPENDED_MS_MAX = 8000
const WORK_MS_MAX = 1200
const RESUME_MS = 30_000
const RESUME_POLL_MS = 1000

export class Chain implements Workload {
  private readonly context: CombinedContext
  private readonly client: Client
  private readonly rng: Prng
  private readonly applications: Applications
  private readonly source: ChainSource
  private written: Promise<void> | undefined

  constructor(context: CombinedContext, client: Client) {
    this.context = context
    this.client = client
    this.rng = prng(context.world.seed ^ 0xc4a1)
    this.applications = new Applications(context, this.rng)
    this.source = new ChainSource(context, this.rng, this.applications)
  }

  start(): void {
    this.written = this.open()
  }

  async stop(): Promise<void> {
    this.applications.isPunctual = true
    this.source.isStopped = true
    await this.written
  }

  pending(): Promise<string | undefined> {
    return this.checkTopics(this.client, this.source.acknowledged())
  }

  /** The loops go on in the restored cluster, first with what the backup has and then with new input. */
  onBackup(): RestoreCheck {
    const { context, source } = this
    const due = source.acknowledged()
    return async (connect) => {
      const client = connect()
      await this.createTopics(client)
      for (const stage of STAGES)
        stage
          .run({ client: connect(), work: async () => {} })
          .catch((error: unknown) =>
            context.violation(`the restored ${stage.name} failed: ${messageOf(error)}`),
          )
      const added = await source.sendToCopy(client.producer())
      for (const untilMs = context.nowMs() + RESUME_MS; ; await context.sleep(RESUME_POLL_MS)) {
        const pending = await this.checkTopics(client, [...due, ...added])
        if (pending === undefined || context.nowMs() > untilMs) return pending
      }
    }
  }

  private async checkTopics(client: Client, due: readonly number[]): Promise<string | undefined> {
    const read = (topic: string): Promise<number[][]> =>
      retry(this.context, () => readNumbers(client, topic))
    // From the last to the first, so that no output is newer than its input.
    const rejected = (await read(CHAIN_REJECTED)).flat()
    const topics: number[][][] = []
    for (const topic of CHAIN_TOPICS.toReversed()) topics.unshift(await read(topic))
    this.source.check('the last read', topics[0] ?? [], due)
    return STAGES.map((stage, i) =>
      this.checkStage(stage, topics[i] ?? [], topics[i + 1] ?? [], rejected),
    ).find((each) => each !== undefined)
  }

  private checkStage(
    { name, rejects }: Stage,
    input: readonly number[][],
    output: readonly number[][],
    rejected: readonly number[],
  ): string | undefined {
    const { context } = this
    let pending: string | undefined
    for (const [partition, numbers] of input.entries()) {
      const due = numbers.filter((number) => rejects?.(number) !== true)
      const copied = output[partition] ?? []
      if (copied.some((number, i) => number !== due[i]))
        context.violation(`${name} has copied ${due.join()} as ${copied.join()}`)
      if (copied.length < due.length) pending = `${name} has not copied ${due[copied.length]}`
    }
    if (rejects === undefined) return pending
    const poison = input.flat().filter(rejects)
    const wrong = rejected.find((number) => !poison.includes(number))
    if (wrong !== undefined) context.violation(`${name} has rejected ${wrong}`)
    const missing = poison.find((number) => !rejected.includes(number))
    return missing === undefined ? pending : `${name} has written no dead letter for ${missing}`
  }

  private async createTopics(client: Client): Promise<void> {
    const { context } = this
    const admin = client.admin()
    const policy = { ...POLICY, ...(context.plan.objectStore && TIERED) }
    for (const name of [...CHAIN_TOPICS, CHAIN_REJECTED])
      await retry(context, () => admin.createTopic(name, { policy, ifNotExists: true }))
  }

  private async open(): Promise<void> {
    await this.createTopics(this.client)
    for (const stage of STAGES) void this.supervise(stage)
    void new Resizer(this.context, this.client.admin()).repeat(
      CHAIN_TOPICS,
      this.rng,
      10_000,
      () => this.source.isStopped,
    )
    await this.source.run()
  }

  /** Starts a successor when the process has ended. A suspended one wakes up beside its successor. */
  private async supervise(stage: Stage): Promise<never> {
    const { context, rng, applications } = this
    const uninitialised = new Set<SimProcess>()
    for (;;) {
      const { client, life, hadLateCommit } = applications.start(stage.name)
      const mayBeFenced = [...uninitialised].some(({ alive }) => alive)
      uninitialised.add(life)
      let isReplaced = false
      const work = async (): Promise<void> => {
        if (applications.isPunctual) return
        if (rng.below(3) === 0) await sleep(life.ports.clock, rng.below(WORK_MS_MAX))
        // An abort makes the consumer rely on the offset that the late answer may have changed.
        if (hadLateCommit() || rng.below(5) === 0) throw new HandlerFailure()
        context.count('chain steps')
      }
      const ended = stage
        .run({ client, work, onInitialised: () => uninitialised.delete(life) })
        .catch((error: unknown) => this.onExit(stage, error, isReplaced, mayBeFenced))
        .then(() => life.kill())
      await Promise.race([ended, context.sleep(rng.below(PROCESS_MS_MAX))])
      if (applications.isPunctual) await ended
      if (life.alive) {
        isReplaced = true
        const action = rng.below(3)
        context.trace(`${stage.name}: ${['crashes', 'closes', 'is suspended'][action]}`)
        if (action === 0) life.kill()
        else if (action === 1) await client.close()
        else {
          life.pause()
          context.world.clock.after(rng.below(SUSPENDED_MS_MAX), () => life.resume())
        }
      }
      await context.sleep(rng.below(1000))
    }
  }

  private onExit({ name }: Stage, error: unknown, isReplaced: boolean, mayBeFenced: boolean): void {
    const isUnknown =
      error instanceof EastGuardError &&
      error.detail['maybeCommitted'] === true &&
      exempt('unknown-outcome')
    const { code } = isUnknown
      ? error
      : expected(
          error,
          ...(isReplaced && exempt('replaced-process')
            ? (['PRODUCER_FENCED', 'CLOSED'] as const)
            : []),
          ...(mayBeFenced ? [exempt('init-of-suspended-process', 'PRODUCER_FENCED')] : []),
        )
    this.context.trace(`${name}: exits with ${code}`)
  }
}
