// Decides which of several empty brokers with one seed list founds their cluster.
//
// Each empty broker votes for the node that answers at the first address of the sorted list. That
// node founds the cluster once every other seed is empty, has the same list and votes for it. The
// others then join it as they would join any cluster.
//
// A majority is not enough: a seed that does not answer may hold an existing cluster. Votes name a
// node, not an address, because one address (localhost) may lead each broker to a different node.

import type { Address } from '../../base/address.ts'
import type { EmptySeed, SyncAnswer } from '../../model/cluster/swim.ts'
import type { NodeId } from '../../model/ids.ts'

export class Bootstrap {
  private readonly node: NodeId
  /** Sorted, without duplicates. */
  private readonly seeds: readonly string[]
  /** The addresses that lead to this broker. */
  private readonly own: Set<string>
  /** Seeds whose latest answer says that they are empty and have the same list. */
  private readonly empty = new Map<string, EmptySeed>()
  private participating = false

  constructor(node: NodeId, advertised: Address, seeds: readonly Address[]) {
    this.node = node
    this.seeds = [...new Set(seeds.map(nameOf))].sort()
    this.own = new Set([nameOf(advertised)])
  }

  /** This broker's answer to a sync while it has no cluster. */
  answer(): EmptySeed {
    const { node, seeds, vote } = this
    return { kind: 'sync-refused', reason: 'empty', node, seeds, vote }
  }

  /** Records the outcome of a sync with a seed; `answer` is undefined if the sync failed. */
  record(seed: Address, answer: SyncAnswer | undefined): void {
    const name = nameOf(seed)
    this.empty.delete(name)
    if (answer?.kind !== 'sync-refused') return
    if (answer.reason === 'itself') this.own.add(name)
    if (answer.reason !== 'empty' || !this.sharesSeeds(answer)) return
    this.empty.set(name, answer)
    this.participating = true
  }

  sharesSeeds({ seeds }: EmptySeed): boolean {
    return seeds.length === this.seeds.length && seeds.every((seed, i) => seed === this.seeds[i])
  }

  /** Whether this broker is to found the cluster now. */
  get elected(): boolean {
    const { node, others } = this
    if (this.vote !== node || others.length === 0) return false
    return others.every((seed) => this.empty.get(seed)?.vote === node)
  }

  /** How many brokers start the cluster together; 0 if this broker met no other empty seed. */
  get expectedBrokers(): number {
    return this.participating ? this.others.length + 1 : 0
  }

  private get others(): readonly string[] {
    return this.seeds.filter((seed) => !this.own.has(seed))
  }

  private get vote(): NodeId | undefined {
    const [first] = this.seeds
    if (first === undefined) return undefined
    return this.own.has(first) ? this.node : this.empty.get(first)?.node
  }
}

function nameOf({ host, port }: Address): string {
  return `${host.toLowerCase()}:${port}`
}
