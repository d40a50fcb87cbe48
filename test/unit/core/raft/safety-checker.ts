// Checks Raft safety [I13] from what members write, apply and answer, independently of the
// implementation:
//
//   - a term has one leader; a member's term never decreases and its vote in a term never changes
//   - a lease ends before the next election, unless that follows a verdict and its winner knows it
//   - an index and term identify one entry and its predecessor
//   - all members apply the same entry at an index and reach the same state
//   - an applied entry is durable on a quorum, and no member that has seen the term in which it
//     was first applied drops it
//   - a process never lowers its commit index, and uses the last configuration in its log
//   - a read reflects everything acknowledged or read before it started
//   - a proposal is answered by its own entry
//   - a learner is promoted only when caught up; a single voter needs two such learners

import type { Raft } from '../../../../src/core/raft/raft.ts'
import type { Effects } from '../../../../src/core/raft/types.ts'
import type { Entry, HardState, Members, Payload } from '../../../../src/model/cluster/raft.ts'
import type { NodeId } from '../../../../src/model/ids.ts'
import { afterEntry, type Disk, FIRST_STATE, type State, termOn } from './disk.ts'
import { describeMembers, name } from './format-message.ts'

interface Chosen {
  readonly term: number
  readonly id: string
  /** Term of the first member to apply the entry. Leaders from this term on must have it. */
  readonly appliedInTerm: number
}

interface MembersSince {
  readonly index: number
  readonly members: Members
}

export class SafetyChecker {
  readonly violations: string[] = []
  /** Every past and present member's disk. A lost disk keeps its last contents. */
  readonly disks: Map<NodeId, Disk> = new Map()
  readonly leaders: Map<number, NodeId> = new Map()
  /** All that the group ever answered is in the state after this index. */
  answeredUpTo = 0
  acknowledged = 0
  reads = 0
  conflicts = 0
  /** Whether a leader has been declared down. */
  hasVerdicts = false
  private readonly trace: (line: string) => void
  private readonly promised = new Map<NodeId, HardState>()
  private readonly written = new Map<string, string>()
  private readonly membersWritten: MembersSince[]
  private readonly membersChosen: MembersSince[]
  private readonly chosen: (Chosen | undefined)[] = []
  private readonly states: (State | undefined)[] = [FIRST_STATE]
  private readonly appliedAt = new Map<string, number>()

  constructor(founders: Members, trace: (line: string) => void) {
    this.trace = trace
    this.membersWritten = [{ index: 0, members: founders }]
    this.membersChosen = [{ index: 0, members: founders }]
  }

  violation(what: string): void {
    this.violations.push(what)
    this.trace(`VIOLATION: ${what}`)
  }

  leads(member: NodeId, term: number): void {
    const known = this.leaders.get(term)
    if (known === undefined) {
      this.leaders.set(term, member)
      this.trace(`${name(member)} leads in term ${term}`)
    } else if (known !== member) {
      this.violation(`${name(known)} and ${name(member)} lead in term ${term}`)
    }
  }

  holdsLeaseAtElection(member: NodeId, term: number, winner: Raft): void {
    if (term >= winner.term || (this.hasVerdicts && winner.wasCampaignEarly)) return
    this.violation(
      `${name(member)} holds the lease of term ${term} when ${name(winner.id)} wins term ${winner.term}`,
    )
  }

  // Disks.

  /** Called before a write starts, with the disk still unchanged. */
  writes(disk: Disk, effects: Effects): void {
    const { entries, snapshot, installed } = effects
    let before: number | 'covered' | undefined
    const first = entries[0]
    if (first !== undefined) {
      if (installed && snapshot?.index === first.index - 1) before = snapshot.term
      else before = first.index === 1 ? 0 : termOn(disk, first.index - 1)
    }
    for (const { index, term, payload } of entries) {
      if (before !== 'covered') {
        const what = `'${idOf(payload)}' after term ${before}`
        const key = `${index}/${term}`
        const known = this.written.get(key)
        if (known === undefined) {
          this.written.set(key, what)
          if (payload.kind === 'members') {
            this.membersWritten.push({ index, members: payload.members })
          }
        } else if (known !== what) {
          this.violation(
            `entry ${index} of term ${term} is ${known}, and on ${name(disk.member)} ${what}`,
          )
        }
      }
      before = term
    }
  }

  /** Called when a write becomes durable, with the disk still unchanged. */
  stores(disk: Disk, effects: Effects): void {
    const { hardState, installed, truncatedFrom, snapshot } = effects
    const { term, vote } = disk.hardState
    if (hardState !== undefined) {
      if (hardState.term < term)
        this.violation(`${name(disk.member)} goes back to ${hardState.term}`)
      else if (hardState.term === term && vote !== undefined && hardState.vote !== vote) {
        this.violation(`${name(disk.member)} votes twice in term ${term}`)
      }
    }
    const droppedFrom = installed ? (snapshot?.index ?? 0) + 1 : truncatedFrom
    if (droppedFrom === undefined) return
    for (const entry of disk.entries) {
      if (entry.index < droppedFrom) continue
      this.conflicts++
      const chosen = this.chosen[entry.index]
      // A member unaware of that term may still follow an older leader, which cannot commit.
      if (chosen?.term === entry.term && disk.hardState.term >= chosen.appliedInTerm) {
        this.violation(`${name(disk.member)} drops entry ${entry.index}, which is committed`)
      }
    }
  }

  /** It is what it promises now, and what it starts with. */
  votes(member: NodeId, now: HardState): void {
    const before = this.promised.get(member) ?? now
    this.promised.set(member, now)
    if (now.term < before.term) {
      this.violation(`${name(member)} goes back from term ${before.term} to ${now.term}`)
    } else if (now.term === before.term && before.vote !== undefined && now.vote !== before.vote) {
      this.violation(`${name(member)} votes twice in term ${now.term}`)
    }
  }

  /** Once its state is durable, a member must use the last configuration on its disk. */
  believes({ member, entries, snapshot, founders }: Disk, believed: Members): void {
    let named = snapshot?.members ?? founders
    for (const { payload } of entries) if (payload.kind === 'members') named = payload.members
    if (named === believed) return
    const [is, should] = [describeMembers(believed), describeMembers(named)]
    if (is !== should)
      this.violation(`${name(member)} goes by members ${is}, its disk says ${should}`)
  }

  // State machines.

  /** Returns the expected state after applying the entry. */
  applies(member: NodeId, memberTerm: number, entry: Entry, after: State): void {
    const { index, term, payload } = entry
    const id = idOf(payload)
    const chosen = this.chosen[index]
    if (chosen === undefined) this.choose(member, memberTerm, entry, id)
    else if (chosen.id !== id || chosen.term !== term) {
      const other = `'${chosen.id}' of term ${chosen.term}`
      this.violation(
        `${name(member)} applies '${id}' of term ${term} at ${index}, another ${other}`,
      )
    }
    this.reaches(member, after)
  }

  /** By a snapshot, or entry by entry. */
  reaches(member: NodeId, state: State | undefined): void {
    const known = this.states[state?.index ?? -1]
    if (state === undefined || known?.hash !== state.hash || known.commands !== state.commands) {
      this.violation(`${name(member)} comes to a state that nobody else has at ${state?.index}`)
    }
  }

  private choose(member: NodeId, memberTerm: number, entry: Entry, id: string): void {
    const { index, term, payload } = entry
    const before = this.states[index - 1]
    if (before === undefined) return this.violation(`${name(member)} applies ${index} too early`)
    this.chosen[index] = { term, id, appliedInTerm: memberTerm }
    this.states[index] = afterEntry(before, entry)
    if (payload.kind === 'members') this.membersChosen.push({ index, members: payload.members })
    if (payload.kind === 'command') {
      const at = this.appliedAt.get(id)
      if (at !== undefined) this.violation(`${id} is applied at ${at} and ${index}`)
      this.appliedAt.set(id, index)
    }
    if (!this.isOnQuorum(index, term)) {
      this.violation(`${name(member)} applies entry ${index} of term ${term}, which no quorum has`)
    }
  }

  /** A leader uses its latest configuration, which may be newer than the one at the index. */
  private isOnQuorum(index: number, term: number): boolean {
    const inForce = this.membersChosen.findLast((since) => since.index <= index)?.index ?? 0
    return this.membersWritten.some(({ index: since, members: { voters } }) => {
      if (since < inForce) return false
      let holders = 0
      for (const voter of voters) {
        const there = termOn(this.disks.get(voter) as Disk, index)
        if (there === 'covered' || there === term) holders++
      }
      return holders > voters.length / 2
    })
  }

  /** Configurations that are in effect on some member, or may take effect. */
  *membersInSight(): Generator<Members> {
    const since = this.membersChosen.at(-1)?.index ?? 0
    for (const { index, members } of this.membersWritten) if (index >= since) yield members
  }

  // Clients and operators.

  answers(id: string, entry: Entry): void {
    if (this.chosen[entry.index]?.id !== id) {
      this.violation(`${id} is answered by the entry of '${idOf(entry.payload)}'`)
    }
    this.acknowledged++
    this.answeredUpTo = Math.max(this.answeredUpTo, entry.index)
  }

  /** A remote reader waits only until its own copy reaches `index`. */
  answersRead(member: NodeId, id: string, index: number, answeredBefore: number): void {
    if (index < answeredBefore) {
      const what = `with the state after ${index}; ${answeredBefore} had been answered`
      this.violation(`${name(member)} answers read ${id} ${what} before it was asked`)
    }
    this.reads++
  }

  shows(state: State): void {
    this.answeredUpTo = Math.max(this.answeredUpTo, state.index)
  }

  /** The leader takes the change; it has committed entries up to `commit`, and the members are those before. */
  promotes(leader: NodeId, members: Members, learner: NodeId, commit: number): void {
    const hasAll = (node: NodeId): boolean => {
      const disk = this.disks.get(node)
      return disk !== undefined && (commit === 0 || termOn(disk, commit) !== undefined)
    }
    if (!hasAll(learner)) {
      this.violation(`${name(leader)} promotes ${name(learner)}, which lacks entry ${commit}`)
    } else if (members.voters.length === 1) {
      const second = members.learners.some((other) => other !== learner && hasAll(other))
      if (!second) this.violation(`${name(leader)} promotes ${name(learner)} without a second`)
    }
  }
}

function idOf(payload: Payload): string {
  return payload.kind === 'empty' ? '' : payload.id
}
