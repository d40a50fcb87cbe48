import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Bootstrap } from '../../../../src/core/swim/bootstrap.ts'
import { nodeId } from '../../../../src/model/ids.ts'

const A = { host: 'a', port: 1 }
const B = { host: 'b', port: 1 }
const ITSELF = { kind: 'sync-refused', reason: 'itself' } as const
const NODE_A = nodeId('a'.repeat(32))
const NODE_B = nodeId('b'.repeat(32))

test('a seed listed under another name is elected founder, until a voter stops answering', () => {
  const a = new Bootstrap(NODE_A, { host: '10.0.0.1', port: 1 }, [A, B])
  const b = new Bootstrap(NODE_B, B, [B, { host: 'A', port: 1 }])
  b.record(A, a.answer())
  a.record(B, b.answer())
  assert.equal(a.elected, false)
  a.record(A, ITSELF)
  b.record(A, a.answer())
  assert.deepEqual([a.elected, b.elected], [true, false])
  a.record(B, undefined)
  assert.equal(a.elected, false)
})

test('no founder is elected when a seed address leads each broker to itself', () => {
  const loopback = { host: '127.0.0.1', port: 1 }
  const a = new Bootstrap(NODE_A, A, [loopback, A, B])
  const b = new Bootstrap(NODE_B, B, [loopback, A, B])
  a.record(loopback, ITSELF)
  b.record(loopback, ITSELF)
  a.record(B, b.answer())
  b.record(A, a.answer())
  assert.deepEqual([a.elected, b.elected], [false, false])
})
