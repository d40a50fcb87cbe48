// The addresses at which a member is missing: seeds, remembered peers and members that may have
// ended.
//
// A broker that has lost its disk knows nothing of its cluster. Without seeds it would found another
// one, at an address that clients still use. The members therefore announce their cluster at every
// vacant address, and a broker listens for that before it founds a cluster or serves one alone.

import { type Address, formatAddress } from '../../base/address.ts'
import type { NodeId } from '../../model/ids.ts'
import { isLive } from './order.ts'
import type { MemberTable } from './table.ts'
import { DISCONNECTED_MS } from './timings.ts'

/** The most addresses that get an announcement in one round. The others take turns. */
const PER_ROUND_MAX = 4

export class Vacancies {
  private readonly table: MemberTable
  private readonly configured: readonly Address[]
  /** The node that last answered at a configured address, which it may advertise under another name. */
  private readonly answered = new Map<string, NodeId>()
  /** Members whose connection has failed. One can be replaced before any probe has missed it. */
  private readonly disconnected = new Map<NodeId, number>()
  private vacant: readonly Address[] = []
  private tableVersion: number | undefined
  private turn = 0

  constructor(table: MemberTable, configured: readonly Address[]) {
    this.table = table
    this.configured = configured
  }

  onAnswer(address: Address, node: NodeId): void {
    const text = formatAddress(address)
    if (!this.configured.some((each) => formatAddress(each) === text)) return
    this.answered.set(text, node)
    this.tableVersion = undefined
  }

  onConnectionFailed(node: NodeId, now: number): void {
    if (!this.disconnected.has(node)) this.tableVersion = undefined
    this.disconnected.set(node, now + DISCONNECTED_MS)
  }

  get isEmpty(): boolean {
    return this.all().length === 0
  }

  nextRound(now: number): readonly Address[] {
    for (const [node, endMs] of this.disconnected)
      if (now >= endMs && this.disconnected.delete(node)) this.tableVersion = undefined
    const all = this.all()
    if (all.length <= PER_ROUND_MAX) return all
    return Array.from({ length: PER_ROUND_MAX }, () => all[this.turn++ % all.length] as Address)
  }

  private all(): readonly Address[] {
    const { table } = this
    if (this.tableVersion === table.version) return this.vacant
    const members = [table.self, ...Array.from(table.all(), ({ member }) => member)]
    const live = members.filter(({ node, state }) => isLive(state) && !this.disconnected.has(node))
    const taken = new Set(live.map(({ profile }) => formatAddress(profile.cluster)))
    for (const [text, node] of this.answered)
      if (live.some((member) => member.node === node)) taken.add(text)
    const known = [...this.configured, ...members.map(({ profile }) => profile.cluster)]
    const byText = new Map(known.map((address) => [formatAddress(address), address]))
    this.vacant = [...byText].flatMap(([text, address]) => (taken.has(text) ? [] : address))
    this.tableVersion = table.version
    return this.vacant
  }
}
