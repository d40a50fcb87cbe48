import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromHex, toHex } from '../../../../../src/base/bytes.ts'
import { fromStored, toStored } from '../../../../../src/broker/groups/kafka/record.ts'
import type { GroupSnapshot } from '../../../../../src/model/group/kafka-group.ts'

test('a stored Kafka group in format 1 encodes to fixed bytes and decodes again', () => {
  const snapshot: GroupSnapshot = {
    phase: 'Stable',
    generationId: 7,
    protocolType: 'a',
    protocolName: 'b',
    leader: 'c',
    members: [
      {
        memberId: 'c',
        groupInstanceId: null,
        clientId: 'd',
        clientHost: 'e',
        sessionTimeoutMs: 1,
        rebalanceTimeoutMs: 2,
        protocols: [{ name: 'b', metadata: fromHex('aa') }],
        assignment: fromHex('bb'),
      },
    ],
  }
  const fields = [
    '01 03 000161 000162 000163 00000001',
    '000163 ffff 000164 000165 00000001 00000002 00000001 000162 00000001aa 00000001bb',
  ]
  const stored = toStored(snapshot)
  assert.equal(toHex(stored.record), fields.join('').replaceAll(' ', ''))
  assert.deepEqual(
    fromStored({ ...stored, group: 'g', kind: 'kafka', incarnation: 1, version: 1 }),
    snapshot,
  )
})
