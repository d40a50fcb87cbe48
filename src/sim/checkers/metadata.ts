// Checks the Raft invariants across all brokers' copies of the metadata [I13]:
//
// - The same log index always has the same committed entry and byte-identical state.
// - No proposal is committed twice.
// - A term has at most one leader.
// - The applied index never decreases within a boot.
// - A member that led a multi-voter group never returns to an older term.
//
// The checker reads broker memory directly, so it does not affect the run.

import { crc32cOf } from '../../base/checksum.ts'
import { encodeSnapshot } from '../../core/metadata/snapshot.ts'
import type { Entry, ProposalId } from '../../model/cluster/raft.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Machine, Watcher } from '../machine.ts'
import { exempt } from './exemptions.ts'

type Part = Pick<
  NonNullable<Machine['shards']>,
  'count' | 'stateMachineOf' | 'hasPartialView' | 'view' | 'committed'
>

export interface CheckedMachine extends Pick<Machine, 'host' | 'nodeId'> {
  readonly shards: Part | undefined
}

/** The last applied index and log index checked, per shard and boot. */
interface Seen {
  applied: number
  checked: number
}

/** Everything observed so far about one shard. */
interface ShardHistory {
  /** Checksums of states by applied index. */
  readonly states: Map<number, number>
  /** Term and proposal id of each committed entry, by index. */
  readonly entries: Map<number, string>
  /** Log index of each proposal. */
  readonly proposals: Map<ProposalId, number>
  /** Leader of each term. */
  readonly leaders: Map<number, NodeId>
  /** The latest term in which each node led a multi-voter group. */
  readonly led: Map<NodeId, number>
}

export class MetadataChecker {
  private readonly machines: readonly CheckedMachine[]
  private readonly watcher: Watcher
  private truths: readonly ShardHistory[] = []
  private seen = new WeakMap<Part, Seen[]>()

  constructor(machines: readonly CheckedMachine[], watcher: Watcher) {
    this.machines = machines
    this.watcher = watcher
  }

  /** Discards all observations. */
  forget(): void {
    this.truths = []
    this.seen = new WeakMap()
  }

  check(): void {
    for (const { shards, nodeId, host } of this.machines) {
      if (shards === undefined || nodeId === undefined) continue
      for (let shard = 0; shard < shards.count; shard++) {
        this.checkState(shards, shard, host)
        this.checkLog(shards, shard, host)
        this.checkMember(shards, shard, nodeId, host)
      }
    }
  }

  private checkState(part: Part, shard: number, host: string): void {
    const { state } = part.stateMachineOf(shard)
    const index = state.appliedIndex
    const seen = this.seenOf(part, shard)
    const before = seen.applied
    // A partial view has replaced the state. ViewChecker checks that the index in use never falls.
    if (index === before || part.hasPartialView(shard)) return
    seen.applied = index
    if (index < before) {
      this.watcher.violation(
        `${host}: applied index of shard ${shard} fell from ${before} to ${index}`,
      )
    }
    const bytes = encodeSnapshot(state)
    const sum = crc32cOf(bytes, 0, bytes.length)
    const { states } = this.expectedState(shard)
    const known = states.get(index)
    if (known === undefined) states.set(index, sum)
    else if (known !== sum) {
      const where = `copy of shard ${shard} at ${index}`
      this.watcher.violation(`${host}: its ${where} differs from another broker's`)
    }
  }

  private checkMember(part: Part, shard: number, node: NodeId, host: string): void {
    const view = part.view(shard)
    if (view === undefined) return
    const { term, role, members } = view
    const { leaders, led } = this.expectedState(shard)
    const newest = led.get(node) ?? 0
    if (term < newest) {
      const what = `term ${term} of shard ${shard}, after it led in ${newest}`
      this.watcher.violation(`${host} is in ${what}`)
    }
    if (role !== 'leader') return
    const leader = leaders.get(term)
    if (leader !== undefined && leader !== node) {
      this.watcher.violation(`${host} leads shard ${shard} in term ${term}, as another did`)
    }
    leaders.set(term, node)
    if (members.voters.length <= 1 && exempt('sole-voter-term')) return
    led.set(node, term)
  }

  private checkLog(part: Part, shard: number, host: string): void {
    const seen = this.seenOf(part, shard)
    const entries = part.committed(shard, seen.checked + 1)
    for (const entry of entries) this.checkEntry(entry, shard, host)
    seen.checked = entries.at(-1)?.index ?? seen.checked
  }

  private checkEntry({ index, term, payload }: Entry, shard: number, host: string): void {
    const { entries, proposals } = this.expectedState(shard)
    const id = payload.kind === 'command' ? payload.id : undefined
    const summary = `${payload.kind} ${id ?? ''} of term ${term}`
    const known = entries.get(index)
    if (known === undefined) entries.set(index, summary)
    else if (known !== summary) {
      const what = `shard ${shard} at ${index}: ${summary}, expected ${known}`
      this.watcher.violation(`${host} committed a conflicting entry in ${what}`)
    }
    if (id === undefined) return
    const place = proposals.get(id) ?? index
    proposals.set(id, place)
    if (place !== index) {
      this.watcher.violation(
        `shard ${shard}: proposal ${id} was committed twice, at ${place} and ${index}`,
      )
    }
  }

  private seenOf(part: Part, shard: number): Seen {
    let all = this.seen.get(part)
    if (all === undefined) {
      all = Array.from({ length: part.count }, () => ({ applied: 0, checked: 0 }))
      this.seen.set(part, all)
    }
    return all[shard] as Seen
  }

  private expectedState(shard: number): ShardHistory {
    while (this.truths.length <= shard) {
      this.truths = [...this.truths, emptyExpectedState()]
    }
    return this.truths[shard] as ShardHistory
  }
}

function emptyExpectedState(): ShardHistory {
  return {
    states: new Map(),
    entries: new Map(),
    proposals: new Map(),
    leaders: new Map(),
    led: new Map(),
  }
}
