// serdes: the CPU time that checking a record's JSON adds to a write. It needs no broker.

import * as z from 'zod'
import { defineTopic, jsonSerde } from '../../src/index.ts'
import type { Result } from '../report.ts'

const CALLS = 50_000
const ROUNDS = 5

const Order = z.object({
  id: z.string(),
  customer: z.string(),
  at: z.iso.datetime(),
  coupon: z.string().nullable(),
  lines: z.array(z.object({ sku: z.string(), cents: z.int().positive() })),
})
const ORDER = {
  id: 'order-1048576',
  customer: 'customer-4096',
  at: '2027-01-01T00:00:00.000Z',
  coupon: 'WINTER',
  lines: [
    { sku: 'lemon', cents: 120 },
    { sku: 'tea', cents: 325 },
  ],
}

export async function serdes(): Promise<Result[]> {
  const [plain, checked] = [jsonSerde(), jsonSerde(Order)]
  const textKey = defineTopic('t', { key: z.string(), value: Order }).key
  const numberKey = defineTopic('t', { key: z.int(), value: Order }).key
  const withNull = { ...ORDER, coupon: null }
  const [bytes, keyBytes] = [Buffer.from(JSON.stringify(ORDER)), Buffer.from('17')]
  const calls: Readonly<Record<string, () => unknown>> = {
    'JSON.stringify alone': () => JSON.stringify(ORDER),
    'write without a schema': () => plain.serialize(ORDER),
    'write without a schema, with a null': () => plain.serialize(withNull),
    'write with a Zod schema': () => checked.serialize(ORDER),
    'write with a Zod schema and a null': () => checked.serialize(withNull),
    'read with a Zod schema': () => checked.deserialize(bytes),
    'write of a string key': () => textKey.serialize('customer-4096'),
    'write of a number key': () => numberKey.serialize(17),
    'read of a number key': () => numberKey.deserialize(keyBytes),
  }
  return Object.entries(calls).map(([what, call]) => ({
    name: 'serdes',
    case: what,
    unit: 'µs',
    value: Math.min(...Array.from({ length: ROUNDS }, () => microsecondsOf(call))),
  }))
}

function microsecondsOf(call: () => unknown): number {
  const start = process.cpuUsage()
  for (let i = 0; i < CALLS; i++) call()
  const { user, system } = process.cpuUsage(start)
  return (user + system) / CALLS
}
