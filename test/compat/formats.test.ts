// Runs each release's metadata state machine and range state beside the current ones. From commands
// and records of that release's feature level, both must reach the same state.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../src/base/bytes.ts'
import { ByteWriter } from '../../src/base/cursor.ts'
import { type Prng, prng } from '../../src/base/prng.ts'
import type { CAPABILITIES } from '../../src/broker/capabilities.ts'
import { GROUPS_SECTION } from '../../src/core/group/group-table.ts'
import * as commands from '../../src/core/metadata/command-codec.ts'
import type { Command } from '../../src/core/metadata/commands.ts'
import * as machine from '../../src/core/metadata/machine.ts'
import * as snapshots from '../../src/core/metadata/snapshot.ts'
import type { MetadataState } from '../../src/core/metadata/types.ts'
import { encodeCommand, type OffsetCommand } from '../../src/core/offsets/commands.ts'
import { OFFSETS_SECTION } from '../../src/core/offsets/offset-store.ts'
import { RangeState } from '../../src/core/producers/range-state.ts'
import { BatchBuilder } from '../../src/model/batch/encode.ts'
import type { GroupMessage } from '../../src/model/group/membership.ts'
import { GROUP_MESSAGE } from '../../src/model/group/membership.ts'
import { batchLevel, type SectionType } from '../../src/model/segment/state-section.ts'
import {
  POLICY_PROPERTIES,
  policyKeyName,
  policyRequirement,
} from '../../src/model/topic/policy-keys.ts'
import { createTopic, randomCommand, topic } from '../support/metadata.ts'
import { seedCount } from '../support/seed-count.ts'
import { load, PREVIOUS_RELEASE } from './checkout.ts'
import { releases, unpack } from './fixtures.ts'

type Released = typeof commands &
  typeof machine &
  typeof snapshots & {
    readonly CAPABILITIES: typeof CAPABILITIES
    readonly POLICY_KEYS: readonly string[]
    readonly RangeState: typeof RangeState
    readonly GROUPS_SECTION: SectionType
    readonly OFFSETS_SECTION: SectionType
  }

const FORMATS = 'formats.json.gz'

function offsetsRecord(group: string, offset: number, chance: Prng): Uint8Array {
  const place = { topicId: topic(1), partition: chance.below(3) }
  const position = { ...place, offset: chance.below(20) - 2, metadata: 'm', epoch: chance.below(4) }
  const [incarnation, version] = [1 + chance.below(3), Math.max(0, offset - chance.below(3))]
  const all: OffsetCommand[] = [
    { type: 'claim', group, partitions: [position] },
    { type: 'commit', group, incarnation, rewind: chance.below(2) === 0, offsets: [position] },
    {
      type: 'reset',
      group,
      version,
      kind: chance.below(2) === 0 ? 'kafka' : 'native',
      offsets: [position],
    },
    { type: 'advance', group, expected: chance.below(3) - 1, ...position },
    { type: 'save', group, version, generation: position.epoch, record: utf8('r'), members: [] },
    { type: 'remove', group, version, partitions: [place] },
    { type: 'delete', group, version },
    { type: 'touch', group },
    { type: 'expire', group, activeAtMs: version },
  ]
  return encodeCommand(all[chance.below(all.length)] as OffsetCommand, offset)
}

function groupRecord(_group: string, offset: number, chance: Prng): Uint8Array {
  const earlier = (): number => chance.below(offset + 1)
  const topics = [{ name: 't', topicId: topic(1), partitions: 3 }]
  const partitions = [{ topicId: topic(1), partition: chance.below(3), epoch: earlier() }]
  const instanceId = chance.below(2) === 0 ? '' : 'static'
  const profile = {
    consumerId: `c${earlier()}`,
    instanceId,
    clientName: 'n',
    sessionTimeoutMs: 1000,
  }
  const memberId = earlier()
  const all: GroupMessage[] = [
    { kind: 'join', profile, topics, rejoin: chance.below(2) === 0 },
    { kind: 'heartbeat', memberId },
    { kind: 'leave', memberId },
    { kind: 'subscribe', memberId, topics },
    { kind: 'evict', memberId, targets: [{ memberId: earlier(), heartbeatOffset: earlier() }] },
    { kind: 'acquire', memberId, partitions },
    { kind: 'release', memberId, partitions },
  ]
  const w = new ByteWriter()
  GROUP_MESSAGE.write(w, all[chance.below(all.length)] as GroupMessage)
  return w.finish()
}

function decodedBy(old: Released, bytes: Uint8Array): Command | undefined {
  try {
    return old.decodeCommand(bytes)
  } catch {
    return undefined
  }
}

for (const release of releases(FORMATS)) {
  // Below build/, so that the bundle finds its dependencies in node_modules.
  const old = await load<Released>(unpack(release, FORMATS, 'build'), 'formats.mjs')
  const { featureLevel } = old.CAPABILITIES
  const isPrevious = release === PREVIOUS_RELEASE.version

  const assertSameState = (ours: MetadataState, theirs: MetadataState, note: string): void => {
    const [snapshot, released] = [snapshots.encodeSnapshot(ours), old.encodeSnapshot(theirs)]
    assert.deepEqual(snapshots.encodeSnapshot(snapshots.decodeSnapshot(released)), snapshot, note)
    // Its brokers get our snapshots from peers, and after a rollback.
    if (isPrevious)
      assert.deepEqual(old.encodeSnapshot(old.decodeSnapshot(snapshot)), released, note)
  }

  test(`${release} reaches the same state for the commands that it can read`, () => {
    let applied = 0
    for (let seed = 0; seed < seedCount(400, 30); seed++) {
      const chance = prng(seed)
      const [ours, theirs] = [machine.emptyState(), old.emptyState()]
      for (let index = 1; index <= 200; index++) {
        const command = randomCommand(ours, chance)
        const bytes = commands.encodeCommand(command)
        const released = decodedBy(old, bytes)
        const { feature, level } = commands.requirementOf(command)
        if (isPrevious) assert.equal(released === undefined, level > featureLevel, feature)
        if (released === undefined) continue
        applied++
        machine.apply(ours, commands.decodeCommand(bytes), index)
        old.apply(theirs, released, index)
      }
      assertSameState(ours, theirs, `seed ${seed}`)
    }
    assert.ok(applied > 3000, `only ${applied} commands were applied`)
  })

  if (featureLevel === 4) {
    test(`a repeated SeparatePartitions of ${release} raises the topic's version as it does there`, () => {
      const [ours, theirs] = [machine.emptyState(), old.emptyState()]
      for (let index = 1; index <= 4; index++) {
        const seen = ours.topics.get(topic(1))?.policy
        const bytes = commands.encodeCommand(
          seen === undefined
            ? createTopic({})
            : { kind: 'SeparatePartitions', topicId: topic(1), changes: { tier: 'low' }, seen },
        )
        machine.apply(ours, commands.decodeCommand(bytes), index)
        old.apply(theirs, old.decodeCommand(bytes), index)
      }
      assert.equal(ours.topics.get(topic(1))?.version, 5)
      assertSameState(ours, theirs, 'after four commands')
    })
  }

  if (isPrevious) {
    test(`exactly the policy keys that ${release} lacks need a higher feature level`, () => {
      for (const key of POLICY_PROPERTIES) {
        const isGated = policyRequirement({ [key]: 1 }).level > featureLevel
        assert.equal(isGated, !old.POLICY_KEYS.includes(policyKeyName(key)), key)
      }
    })
  }

  for (const [name, type, oldType, recordOf] of [
    ['offsets', OFFSETS_SECTION, old.OFFSETS_SECTION, offsetsRecord],
    ['membership', GROUPS_SECTION, old.GROUPS_SECTION, groupRecord],
  ] as const) {
    test(`${release} derives the same range state from ${name} records of its level`, () => {
      const digests = new Set<number>()
      for (let seed = 0; seed < seedCount(3000, 400); seed++) {
        const chance = prng(seed)
        const ours = new RangeState(0, [0], 1000, [type])
        const theirs = new old.RangeState(0, [0], 1000, [oldType])
        for (let offset = 0; offset < 20; ) {
          const group = chance.below(5) === 0 ? 'other' : 'group'
          const builder = new BatchBuilder(1024)
          builder.append(utf8(group), recordOf(group, offset, chance), [], chance.below(2e8))
          const batch = builder.finish()
          if (batchLevel([type], batch) > featureLevel) continue
          const numbers = { entryNumber: offset, baseOffset: offset, logTimeMs: offset++ }
          const fixed = {
            partition: 0,
            recordCount: 1,
            highWatermark: 0,
            leastKeyHash: 0,
            greatestKeyHash: 0,
          }
          for (const state of [ours, theirs]) {
            state.append({ ...numbers, ...fixed, batch })
            state.commit(offset)
          }
          assert.equal(ours.digest(), theirs.digest(), `seed ${seed}, offset ${offset}`)
          digests.add(ours.sections.digest(0))
        }
        assert.deepEqual(ours.encode(), theirs.encode(), `seed ${seed}`)
      }
      assert.ok(digests.size > 500, `the records led to only ${digests.size} states`)
    })
  }
}
