// The three kinds of run. Each ends by checking that the group settles, that fail-overs then move
// nothing, and that its members expire.

import { driven } from '../../../../../support/virtual-time.ts'
import { ClassicMember } from './classic-member.ts'
import { ConsumerMember } from './consumer-member.ts'
import { type Member, SESSION_MS, type Subscription } from './member.ts'
import { Run } from './run.ts'

/** Covers the 30 s for which a classic group refuses a flapping static member. */
const SETTLE_MS = 90_000
/** Longer than any lag or delay, and than the time-outs of members that are gone. */
const QUIET_MS = 22_000
const STEPS = 40
const MEMBERS_MAX = 6
const CHANGES = [
  'add',
  'add',
  'close',
  'resubscribe',
  'changeTopic',
  'failOver',
  'failOver',
] as const
const FAULTS = ['interrupt', 'restartStatic'] as const
const SUBSCRIPTIONS: readonly Subscription[] = [
  { topics: ['a'], pattern: '' },
  { topics: ['a', 'b'], pattern: '' },
  { topics: ['a', 'b', 'c'], pattern: '' },
  { topics: ['b', 'd'], pattern: '' },
  { topics: ['none'], pattern: '' },
  { topics: ['b'], pattern: '[cd]' },
  { topics: [], pattern: '.' },
]

export async function simulate(seed: number, isPartial: boolean = false): Promise<Run> {
  const run = new Run(seed, isPartial)
  await driven(run.world.clock, () => new Scenario(run).play())
  return run
}

class Scenario {
  private readonly run: Run
  private readonly classicShare: number
  private readonly endings = new Map<Member, Promise<void>>()

  constructor(run: Run) {
    this.run = run
    this.classicShare = run.oneOf([0, 0.3, 0.6, 0.85, 1])
  }

  async play(): Promise<void> {
    const { run } = this
    for (const name of ['a', 'b', 'c']) run.topics.grow(name, 1 + run.rng.below(4))
    run.brokers.spreadTopics(0)
    const kind = run.oneOf(['faults', 'faults', 'punctual', 'deploy'])
    run.trace(`kind: ${kind}, rebalance time-out: ${run.rebalanceMs}`)
    run.count(`runs of kind '${kind}'`)
    run.history.forbidsFencing = kind !== 'faults'
    run.delayMsMax = kind === 'faults' ? 6000 : 300
    if (kind === 'deploy') await this.deploy()
    else await this.churn(kind === 'faults')
    await this.settle()
    await this.failOverOnly()
    await this.abandon()
  }

  /** Without `hasFaults`, members are never late, and so none may be fenced. */
  private async churn(hasFaults: boolean): Promise<void> {
    const { run } = this
    const { rng } = run
    const actions = hasFaults ? [...CHANGES, ...FAULTS] : CHANGES
    run.faultRate = rng.float() * (hasFaults ? 0.08 : 0.03)
    for (let step = 0; step < STEPS && run.failure === undefined; step++) {
      this[run.oneOf(actions)]()
      await run.sleep(rng.below(run.oneOf([100, 1500, 5000])))
    }
  }

  /** Restarts every member with the consumer protocol, and then with the classic one. */
  private async deploy(): Promise<void> {
    const { run } = this
    const subscription = run.oneOf(SUBSCRIPTIONS.slice(0, 4))
    for (let count = 2 + run.rng.below(3); count > 0; count--)
      this.start(true, run.oneOf([null, `static-${count}`]), subscription)
    for (const isClassic of [false, true]) {
      await this.settle()
      run.faultRate = run.rng.float() * 0.03
      for (const member of run.running()) {
        if (run.rng.below(2) === 0) this.changeTopic()
        run.trace(`close ${member.name}`)
        member.state = 'closing'
        await this.endings.get(member)
        await run.sleep(run.rng.below(2000))
        if (run.rng.below(2) === 0) this.failOver()
        this.start(isClassic, member.instance, subscription)
        await run.sleep(run.rng.below(4000))
      }
    }
    await this.settle()
    if (!run.running().some((member) => member instanceof ClassicMember && member.isLeader))
      run.violation('the group has only classic members, but none of them leads it')
  }

  private async settle(): Promise<void> {
    const { run } = this
    run.trace('the faults end')
    run.faultRate = 0
    for (const member of run.running()) member.stuckUntilMs = 0
    const untilMs = run.nowMs() + SETTLE_MS
    const moves = (): number | undefined => run.counts.get('grants and releases')
    while (run.failure === undefined) {
      const before = moves()
      await run.sleep(QUIET_MS)
      const unsettled = moves() === before ? run.history.unsettled() : 'partitions keep moving'
      if (unsettled === undefined) return
      if (run.nowMs() > untilMs) run.violation(`after the faults, ${unsettled}`)
    }
  }

  private async failOverOnly(): Promise<void> {
    const { run } = this
    run.trace('only fail-overs follow')
    run.history.forbidsFencing = true
    run.history.forbidsMoves = true
    for (let round = 0; round < 3; round++) {
      run.trace('fail-over')
      run.brokers.failOver(run.rng.below(SESSION_MS))
      await run.sleep(run.rng.below(SESSION_MS))
    }
    await run.sleep(SESSION_MS + 5000)
  }

  private async abandon(): Promise<void> {
    const { run } = this
    run.trace('all members crash')
    for (const member of run.members) member.crash()
    await run.sleep(1000)
    run.brokers.failOver(0)
    await run.sleep(2 * SESSION_MS)
    if ((run.brokers.state?.header.members.length ?? 0) > 0)
      run.violation('saved members do not expire without a request')
  }

  private start(isClassic: boolean, instance: string | null, subscription: Subscription): void {
    const { run } = this
    const name = `${isClassic ? 'classic' : 'consumer'}-${run.members.length}`
    const member = new (isClassic ? ClassicMember : ConsumerMember)(
      run,
      name,
      instance,
      subscription,
    )
    run.trace(`start ${name}`, { instance, ...subscription })
    run.members.push(member)
    const ending = member.live().catch((error: unknown) => run.fail(error))
    this.endings.set(member, ending)
  }

  private anyMember(): Member | undefined {
    return this.run.oneOf(this.run.running())
  }

  add(): void {
    const { run } = this
    if (run.running().length < MEMBERS_MAX)
      this.start(run.rng.float() < this.classicShare, null, run.oneOf(SUBSCRIPTIONS))
  }

  close(): void {
    const member = this.anyMember()
    this.run.trace(`close ${member?.name}`)
    if (member !== undefined) member.state = 'closing'
  }

  /** A classic group does not rebalance for a static member's restart, so its subscription is fixed. */
  resubscribe(): void {
    const member = this.anyMember()
    if (member?.instance !== null) return
    member.subscription = this.run.oneOf(SUBSCRIPTIONS)
    this.run.trace(`subscribe ${member.name}`, member.subscription)
  }

  changeTopic(): void {
    const { run } = this
    const name = run.oneOf(['a', 'b', 'c', 'd'])
    const action = name !== 'c' ? 'grow' : run.oneOf(['grow', 'delete', 'recreate'])
    if (action !== 'grow') run.topics.delete(name)
    if (action !== 'delete') run.topics.grow(name, 1 + run.rng.below(2))
    run.trace(`${action} topic ${name}`, run.topics.current.get(name))
    run.brokers.spreadTopics(run.oneOf([50, 15_000]))
  }

  failOver(): void {
    const { run } = this
    run.trace('fail-over')
    run.brokers.failOver(run.oneOf([0, run.rng.below(run.delayMsMax)]))
  }

  interrupt(member: Member | undefined = this.anyMember()): void {
    if (member === undefined) return
    const { run } = this
    const untilMs = run.nowMs() + run.rng.below(2 * SESSION_MS)
    const action = run.oneOf(['crash', 'pause', 'block'])
    run.trace(`${action} ${member.name} until ${Math.round(untilMs)}`)
    if (action === 'crash') member.crash()
    else if (action === 'pause') member.pausedUntilMs = untilMs
    else member.stuckUntilMs = untilMs + SESSION_MS
  }

  /** The new process may use the other protocol, and may start before the old one has ended. */
  restartStatic(): void {
    const { run } = this
    const index = run.rng.below(2)
    const instance = `static-${index}`
    for (const member of run.running().filter((each) => each.instance === instance)) {
      if (run.rng.below(2) === 0) this.interrupt(member)
      if (member.state === 'running') member.state = 'closing'
    }
    this.start(run.rng.float() < this.classicShare, instance, SUBSCRIPTIONS[index] as Subscription)
  }
}
