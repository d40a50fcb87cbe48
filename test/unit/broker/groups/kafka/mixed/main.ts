// node build/test/unit/broker/groups/kafka/mixed/main.js --seed S --count N [--lines L] [--partial]
//
// Simulates Kafka groups with members of both protocols. On a violation, prints the last events and exits 1.

import { parseArgs } from 'node:util'
import { simulate } from './scenario.ts'

const { values } = parseArgs({
  options: {
    seed: { type: 'string' },
    count: { type: 'string' },
    lines: { type: 'string' },
    partial: { type: 'boolean' },
  },
})
const first = Number(values.seed ?? 1)
const count = Number(values.count ?? 1)
const totals = new Map<string, number>()
for (let seed = first; seed < first + count && process.exitCode === undefined; seed++) {
  const run = await simulate(seed, values.partial)
  const { failure, counts } = run
  for (const [event, times] of counts) totals.set(event, (totals.get(event) ?? 0) + times)
  if (failure === undefined) continue
  console.log(`seed ${seed}: ${failure}`)
  console.log(run.lines.slice(-Number(values.lines ?? 80)).join('\n'))
  process.exitCode = 1
}
if (process.exitCode === undefined) {
  console.log(`${count} seeds from ${first}:`)
  for (const [event, times] of totals) console.log(`  ${times} ${event}`)
}
