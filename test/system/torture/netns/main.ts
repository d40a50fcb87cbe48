// npm run torture:apart -- [--fault <name> ...] [--rounds N] [--seed S] [--brief]
//
// Partitions a cluster (faults.ts) and checks client results (scenario.ts). Re-executes itself in a
// sandbox (sandbox.ts), leaving the host unchanged. Exits 1 on a violation, or 2 if network
// namespaces are unavailable.

import { Command, Option } from 'commander'
import { wholeNumber } from '../../../../src/cli/commands/arguments.ts'
import { FAULTS, type Fault } from './faults.ts'
import { sandboxedMain } from './sandbox.ts'
import { tortureApart } from './scenario.ts'

interface Options {
  readonly fault?: readonly Fault[]
  readonly rounds: number
  readonly seed: number
  readonly brief: boolean
  readonly logChars: number
}

await sandboxedMain(import.meta.url, (args, parent) => {
  const { fault: faults = FAULTS, ...options } = new Command('torture:apart')
    .addOption(new Option('--fault <names...>', 'these only').choices([...FAULTS]))
    .option('--rounds <n>', 'how many rounds, of all faults in turn', wholeNumber(0), 1)
    .option('--seed <n>', 'decides every random choice', wholeNumber(0), 1)
    .option('--brief', 'the full load only while links are cut or mended', false)
    .option('--log-chars <n>', 'of each broker’s log, told after a violation', wholeNumber(0), 6000)
    .parse([...args], { from: 'user' })
    .opts<Options>()
  return tortureApart({ ...options, faults, parent, print: console.log })
})
