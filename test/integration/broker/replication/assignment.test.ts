// Byte-exact transcripts of declarative assignment between the metadata log and three brokers.
// REWRITE_TRANSCRIPTS=1 regenerates them.

import { test } from 'node:test'
import { RangeLeader } from '../../../../src/broker/range/leader.ts'
import type { NodeId } from '../../../../src/model/ids.ts'
import { assertTranscript } from '../../../support/transcripts.ts'
import { A, B, C, Rig } from './rig.ts'

const PATH = 'test/integration/broker/replication/assignment.txt'
const RECONCILED_MS = 50

const nameOf = (node: NodeId): string => node.charAt(0).toUpperCase()

function partOf(rig: Rig, node: NodeId): string {
  const replica = rig.node(node).broker.runtimes.get(rig.key.topicId)?.replicaOfRange(0)
  const verb = replica?.role instanceof RangeLeader ? 'leads' : 'follows'
  const role =
    replica === undefined ? 'has no open segment' : `${verb} segment ${replica.key.segment}`
  const entries = rig.segments().map(({ segment }) => rig.entriesAt(node, segment))
  return `    ${nameOf(node)} ${role}; entries by segment: ${entries.join(', ')}`
}

test('brokers take their leader and follower roles from the metadata log, matching the transcript', async () => {
  await using rig = await Rig.make({ segmentEntries: 2 })
  const lines: string[] = []
  const tell = async (note: string): Promise<void> => {
    const untilMs = rig.clock.monotonic() + RECONCILED_MS
    await rig.until('time passes', () => rig.clock.monotonic() >= untilMs)
    const log = rig
      .segments()
      .map(
        ({ segment, state, replicas }) =>
          `segment ${segment} ${state} on ${replicas.map(nameOf).join('')}`,
      )
    lines.push(
      `# ${note}`,
      `the log: ${log.join(', ')}`,
      ...[A, B, C].map((node) => partOf(rig, node)),
    )
  }
  await tell('Nobody is told what to be: the first replica in the log leads, the others follow.')
  rig.placement = [B, A]
  for (const value of 'ab') await rig.produce(A, value)
  await tell('A roll exchanges two roles and ends the third.')
  const second = rig.key
  rig.placement = [B, C]
  for (const value of 'cd') await rig.produce(B, value)
  await tell('Who is named again takes part again, without the segment in between.')
  await rig.metadata.propose({
    kind: 'ReassignSegment',
    ...second,
    change: 'add',
    replica: C,
    seen: [B, A],
  })
  await tell('Who finds itself named for a sealed segment copies it, without an order.')
  const told = `${lines.join('\n')}\n`
  assertTranscript(PATH, told)
})
