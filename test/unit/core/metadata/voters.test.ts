import assert from 'node:assert/strict'
import { test } from 'node:test'
import { comingVoters } from '../../../../src/broker/metadata/voter-placement.ts'
import type { Command } from '../../../../src/core/metadata/commands.ts'
import { apply, emptyState } from '../../../../src/core/metadata/machine.ts'
import { decodeSnapshot, encodeSnapshot } from '../../../../src/core/metadata/snapshot.ts'
import type { MetadataState } from '../../../../src/core/metadata/types.ts'
import { votersPerZone, wantedVoters } from '../../../../src/core/metadata/voters.ts'
import { shardPlan } from '../../../../src/model/cluster/ring.ts'
import { clusterId, type NodeId } from '../../../../src/model/ids.ts'
import { fc } from '../../../support/fast-check.ts'
import { node } from '../../../support/metadata.ts'

const PROFILE = { name: 'broker', zone: '', voters: 0, hasCaughtUp: true }
const allAlive = (): boolean => true

function run(state: MetadataState, command: Command): void {
  assert.ok(apply(state, command, state.appliedIndex + 1).result.ok)
}

function registry(zones: string, configured: readonly number[] = []): MetadataState {
  const state = emptyState()
  run(state, { kind: 'FoundCluster', clusterId: clusterId('c'.repeat(32)), shards: 8, timeMs: 1 })
  for (const [i, zone] of Array.from(zones).entries()) {
    const profile = { ...PROFILE, zone: zone.trim(), voters: configured[i] ?? 0 }
    run(state, { kind: 'AddNode', nodeId: node(i) })
    run(state, { kind: 'SetNodeProfile', nodeId: node(i), profile })
  }
  return state
}

test('the default is five voters from five brokers, unless a zone would get a majority', () => {
  for (const zones of ['    ', 'aabc', 'aaabc', 'aaaaaabc'])
    assert.equal(wantedVoters(registry(zones), allAlive), 3, zones)
  for (const zones of ['     ', 'aaaab', 'aabbc', 'aaabcd'])
    assert.equal(wantedVoters(registry(zones), allAlive), 5, zones)
})

test('an explicit number of voters is honoured, but one broker cannot lower it', () => {
  assert.equal(wantedVoters(registry('     ', [3, 3, 3, 3, 3]), allAlive), 3)
  assert.equal(wantedVoters(registry('     ', [1]), allAlive), 5)
  assert.equal(wantedVoters(registry('aaabc', [5]), allAlive), 5)
  assert.equal(votersPerZone(registry('aaabc'), 5), 3)
})

test('dead and draining brokers neither raise nor lower the number of voters', () => {
  const state = registry('     ')
  const wanted = (): number | undefined => wantedVoters(state, (id) => id !== node(0))
  assert.equal(wanted(), 3)
  run(state, { kind: 'SetVoters', voters: 5 })
  run(state, { kind: 'SetNodeRole', nodeId: node(1), role: 'draining' })
  assert.equal(wanted(), 5)
  run(state, { kind: 'SetNodeRole', nodeId: node(1), role: 'removed' })
  assert.equal(wanted(), 3)
})

test('a replaced broker does not count until it returns, also after a snapshot', () => {
  const state = registry('a    ')
  run(state, { kind: 'SetVoters', voters: 5 })
  run(state, { kind: 'SetNodeProfile', nodeId: node(4), profile: PROFILE, replaces: node(0) })
  run(state, { kind: 'RecordClock', clock: { timeMs: 2, heldMs: 1 } })
  const changes = [{ key: 'log_level', value: 'debug' }]
  run(state, { kind: 'AlterConfig', changes, changedBy: 'admin', changedAtMs: 2 })
  assert.deepEqual(decodeSnapshot(encodeSnapshot(state)), state)
  assert.equal(wantedVoters(state, allAlive), 3)
  run(state, { kind: 'SetNodeProfile', nodeId: node(0), profile: PROFILE })
  assert.equal(wantedVoters(state, allAlive), 5)
})

test('with three zones none gets a majority, whatever the sizes, hosts and absent brokers', () => {
  const more = fc.array(fc.constantFrom('a', 'a', 'b', 'c', 'd'), { maxLength: 12 })
  const property = fc.property(
    more,
    fc.integer({ min: 1, max: 15 }),
    fc.nat(),
    fc.boolean(),
    (added, hosts, absent, isDraining) => {
      const zones = `abc${added.join('')}`
      const state = registry(zones)
      const count = wantedVoters(state, allAlive) ?? 0
      const perZone = votersPerZone(state, count)
      const ring = Array.from(zones, (rackLabel, i) => ({
        node: node(i),
        rackLabel,
        hostLabel: `host-${i % hosts}`,
      }))
      const zoneOf = (id: NodeId): string => state.nodes.get(id)?.profile?.zone ?? ''
      const gone = absent % ring.length
      const alive = (id: NodeId): boolean => isDraining || id !== node(gone)
      const rules = { replicationFactor: count, perZone, zoneOf, alive, mustLeave: () => false }
      const targets = shardPlan(ring.toSpliced(gone, 1), 16, count, 8, perZone)
      for (const [shard, voters] of shardPlan(ring, 16, count, 8, perZone).entries()) {
        const members = { voters, learners: [] }
        const facts = {
          members,
          self: voters.find(alive) as NodeId,
          target: targets[shard] ?? [],
          ...rules,
        }
        for (const resting of [voters, comingVoters(facts).at(-1) ?? voters]) {
          assert.equal(new Set(resting).size, count)
          for (const zone of 'abcd')
            assert.ok(resting.filter((id) => zoneOf(id) === zone).length < count / 2)
        }
      }
    },
  )
  fc.assert(property)
})

test('feature level 3 moves no shard of a cluster without zones that keeps three voters', () => {
  const ring = [0, 1, 2, 3].map((i) => ({ node: node(i), rackLabel: '', hostLabel: `host-${i}` }))
  assert.deepEqual(shardPlan(ring, 256, 3, 64, 3), shardPlan(ring, 256, 3, 64))
})
