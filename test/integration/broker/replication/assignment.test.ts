// Byte-exact transcripts of declarative assignment between the metadata log and three brokers.
// REWRITE_TRANSCRIPTS=1 regenerates them.

import { test } from 'node:test'
import { RangeLeader } from '../../../../src/broker/range/leader.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { assertTranscript } from '../../../support/transcripts.ts'
import {
  A,
  B,
  brokerAt,
  C,
  commit,
  entriesAt,
  idsOf,
  keyOf,
  placeOn,
  produce,
  segmentsIn,
  stopInspections,
  withReplicas,
} from './support.ts'

const PATH = 'test/integration/broker/replication/assignment.txt'
const RECONCILED_MS = 50

const nameOf = (node: number): string => 'ABC'.charAt(node)

function partOf(cluster: Cluster, node: number): string {
  const replica = brokerAt(cluster, node).runtimes.get(keyOf(cluster).topicId)?.replicaOfRange(0)
  const verb = replica?.role instanceof RangeLeader ? 'leads' : 'follows'
  const role =
    replica === undefined ? 'has no open segment' : `${verb} segment ${replica.key.segment}`
  const entries = segmentsIn(cluster).map(({ segment }) => entriesAt(cluster, node, segment))
  return `    ${nameOf(node)} ${role}; entries by segment: ${entries.join(', ')}`
}

test('brokers take their leader and follower roles from the metadata log, matching the transcript', () =>
  withReplicas({ segmentEntries: 2 }, async (cluster) => {
    stopInspections(cluster)
    const lines: string[] = []
    const tell = async (note: string): Promise<void> => {
      await cluster.sleep(RECONCILED_MS)
      const log = segmentsIn(cluster).map(
        ({ segment, state, replicas }) =>
          `segment ${segment} ${state} on ${replicas.map((id) => nameOf(cluster.indexOf(id))).join('')}`,
      )
      lines.push(
        `# ${note}`,
        `the log: ${log.join(', ')}`,
        ...[A, B, C].map((node) => partOf(cluster, node)),
      )
    }
    await tell('Nobody is told what to be: the first replica in the log leads, the others follow.')
    placeOn(cluster, [B, A])
    for (const value of 'ab') await produce(cluster, A, value)
    await tell('A roll exchanges two roles and ends the third.')
    const second = keyOf(cluster)
    placeOn(cluster, [B, C])
    for (const value of 'cd') await produce(cluster, B, value)
    await tell('Who is named again takes part again, without the segment in between.')
    await commit(cluster, {
      kind: 'ReassignSegment',
      ...second,
      change: 'add',
      replica: cluster.broker(C).nodeId,
      seen: idsOf(cluster, [B, A]),
    })
    await tell('Who finds itself named for a sealed segment copies it, without an order.')
    const told = `${lines.join('\n')}\n`
    assertTranscript(PATH, told)
  }))
