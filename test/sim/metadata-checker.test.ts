import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ShardStateMachine } from '../../src/broker/metadata/shards/shard-state-machine.ts'
import type { ShardView } from '../../src/broker/metadata/shards/types.ts'
import type { Entry } from '../../src/model/cluster/raft.ts'
import { type NodeId, nodeId } from '../../src/model/ids.ts'
import { type CheckedMachine, MetadataChecker } from '../../src/sim/checkers/metadata.ts'

const NODES = ['a', 'b'].map((digit) => nodeId(digit.repeat(32)))

interface Part {
  readonly count: 1
  readonly stateMachine: ShardStateMachine
  view: () => ShardView | undefined
  stateMachineOf: () => ShardStateMachine
  hasPartialView: () => boolean
  committed: (shard: number, from: number) => readonly Entry[]
}

function started(): Part {
  const watcher = { changed: () => {}, applied: () => {}, advanced: () => {} }
  const stateMachine = new ShardStateMachine(0, watcher)
  return {
    count: 1,
    stateMachine,
    view: () => undefined,
    stateMachineOf: () => stateMachine,
    hasPartialView: () => false,
    committed: () => [],
  }
}

function viewOf(role: ShardView['role'], term: number, voters: readonly NodeId[]): () => ShardView {
  const members = { voters, learners: [] }
  return () => ({
    role,
    term,
    members,
    settled: true,
    leader: undefined,
    commit: 0,
    appliedIndex: 0,
  })
}

/** Two brokers with one shard. */
function rig() {
  const parts: [Part, Part] = [started(), started()]
  const violations: string[] = []
  const machines: CheckedMachine[] = NODES.map((node, i) => ({
    host: `b${i + 1}`,
    nodeId: node,
    get shards() {
      return parts[i]
    },
  }))
  const watcher = { trace: () => {}, violation: (what: string) => void violations.push(what) }
  const copies = new MetadataChecker(machines, watcher)
  const check = (): readonly string[] => {
    copies.check()
    return violations.splice(0)
  }
  return { parts, check }
}

test('the metadata checker reports replicas that differ at one index, even if one has advanced', () => {
  const { parts, check } = rig()
  const [one, other] = parts
  one.stateMachine.state.appliedIndex = 5
  assert.deepEqual(check(), [])
  one.stateMachine.state.appliedIndex = 6
  one.stateMachine.state.nextProducerId = 1000
  assert.deepEqual(check(), [])
  other.stateMachine.state.appliedIndex = 5
  assert.deepEqual(check(), [])
  other.stateMachine.state.appliedIndex = 6
  assert.match(check()[0] ?? '', /b2: its copy of shard 0 at 6 differs from another broker's/)
})

test('the metadata checker reports an applied index that decreases, except after a restart', () => {
  const { parts, check } = rig()
  parts[0].stateMachine.state.appliedIndex = 5
  assert.deepEqual(check(), [])
  parts[0] = started()
  parts[0].stateMachine.state.appliedIndex = 4
  assert.deepEqual(check(), [])
  parts[0].stateMachine.state.appliedIndex = 3
  assert.match(check()[0] ?? '', /fell from 4 to 3/)
})

test('the metadata checker reports two leaders in a term, and a leader that reverts its term', () => {
  const { parts, check } = rig()
  const [one, other] = parts
  one.view = viewOf('leader', 4, NODES)
  other.view = viewOf('follower', 4, NODES)
  assert.deepEqual(check(), [])
  other.view = viewOf('leader', 4, NODES)
  assert.match(check()[0] ?? '', /b2 leads shard 0 in term 4, as another did/)
  other.view = () => undefined
  parts[0] = started()
  parts[0].view = viewOf('follower', 3, NODES)
  assert.match(check()[0] ?? '', /b1 is in term 3 of shard 0, after it led in 4/)
})

test('the metadata checker lets a leader without followers revert to an older term', () => {
  const { parts, check } = rig()
  parts[0].view = viewOf('leader', 4, NODES.slice(0, 1))
  assert.deepEqual(check(), [])
  parts[0].view = viewOf('follower', 3, NODES.slice(0, 1))
  assert.deepEqual(check(), [])
})

test('the metadata checker reports conflicting committed entries and a proposal committed twice', () => {
  const { parts, check } = rig()
  const [one, other] = parts
  const entry = (index: number, id: string): Entry => ({
    index,
    term: 1,
    payload: { kind: 'command', id, data: Uint8Array.of(1) },
  })
  const holds = (...entries: readonly Entry[]): Part['committed'] => {
    return (_, from) => entries.filter(({ index }) => index >= from)
  }
  one.committed = holds(entry(1, 'x'), entry(2, 'y'))
  other.committed = holds(entry(1, 'x'))
  assert.deepEqual(check(), [])
  other.committed = holds(entry(1, 'x'), entry(2, 'z'))
  assert.match(check()[0] ?? '', /b2 committed a conflicting entry in shard 0 at 2: command z/)
  one.committed = holds(entry(1, 'x'), entry(2, 'y'), entry(3, 'x'))
  assert.match(check()[0] ?? '', /proposal x was committed twice, at 1 and 3/)
})
