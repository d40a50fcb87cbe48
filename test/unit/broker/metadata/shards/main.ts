// Runs one simulation per seed. Prints the first violation and exits with code 1.
//   node build/test/unit/broker/metadata/shards/main.js --seed S --count N

import { parseArgs } from 'node:util'
import { runSeed } from './random-events.ts'

const { values } = parseArgs({ options: { seed: { type: 'string' }, count: { type: 'string' } } })
const first = Number(values.seed ?? 1)
const count = Number(values.count ?? 1)
let answered = 0
for (let seed = first; seed < first + count; seed++) {
  const { truth } = await runSeed(seed)
  if (truth.violations.length > 0) {
    console.log(`seed ${seed}: ${truth.violations.join('\n')}`)
    process.exit(1)
  }
  answered += truth.answered
}
console.log(`${count} seeds from ${first}: ${answered} answered`)
