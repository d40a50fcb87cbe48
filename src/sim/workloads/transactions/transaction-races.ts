// Aims faults at the end of a transaction. Each race has its own transactional id, which is not used
// afterwards, so no later request can finish what the brokers leave undone.
//
//   fence   a successor's initialisation and the commit wait for the coordinator's disk together
//   crash   the producer and the coordinator die while the commit is being stored

import type { Prng } from '../../../base/prng.ts'
import { groupPartition, TRANSACTIONS_TOPIC } from '../../../model/topic/system-topics.ts'
import type { Context } from '../../context.ts'
import { oneOf } from '../../faults/random.ts'
import type { Brokers } from '../brokers.ts'
import type { TransactionStep } from '../plan.ts'
import type { Teller, TellerPlan } from './teller.ts'

const DISK_MS = 40
const SLOW_MS = 300

export class TransactionRaces {
  private readonly context: Context
  private readonly brokers: Brokers
  private readonly rng: Prng
  private readonly newTeller: (plan: TellerPlan) => Teller
  private races = 0

  constructor(
    context: Context,
    brokers: Brokers,
    rng: Prng,
    newTeller: (plan: TellerPlan) => Teller,
  ) {
    this.context = context
    this.brokers = brokers
    this.rng = rng
    this.newTeller = newTeller
  }

  async run(step: TransactionStep): Promise<void> {
    const name = `${step.kind}-${++this.races}`
    if (step.kind === 'aborts')
      return await this.newTeller({ name, raisesEpoch: true }).abortMany(step.count)
    const plan = { name, raisesEpoch: step.raisesEpoch }
    await (step.kind === 'fence' ? this.fence(plan) : this.crash(plan))
  }

  private async fence(plan: TellerPlan): Promise<void> {
    const teller = this.newTeller(plan)
    let initialised: Promise<void> | undefined
    await teller.commitOne(async () => {
      if (this.slowCoordinator(plan) === undefined) return
      initialised = this.newTeller(plan).replace(teller)
      await this.context.sleep((this.rng.float() * DISK_MS) / 4)
      this.context.count('commits that race with a successor')
    })
    await initialised
  }

  private async crash(plan: TellerPlan): Promise<void> {
    const { context, brokers, rng } = this
    const teller = this.newTeller(plan)
    await teller.commitOne(() => {
      const broker = this.slowCoordinator(plan)
      if (broker === undefined) return
      const downMs = oneOf(rng, [10, 500, 3000])
      context.world.clock.after(rng.float() * DISK_MS, () => {
        teller.hasCrashed = true
        brokers.take({ kind: 'fault', fault: { kind: 'kill', broker, downMs } })
        context.count('commits that race with a crash')
      })
    })
  }

  /** Returns the coordinator's index, unless no broker knows it. */
  private slowCoordinator({ name }: TellerPlan): number | undefined {
    const broker = this.brokers.leaderOf(TRANSACTIONS_TOPIC, groupPartition(name))
    if (broker === undefined) return undefined
    const fault = { kind: 'slow-disk', broker, latencyMs: DISK_MS, forMs: SLOW_MS } as const
    this.brokers.take({ kind: 'fault', fault })
    return broker
  }
}
