// npm run torture:half -- --fault <name> [--seconds N] [--topics N]
//
// Keeps one broker or link half failed (faults.ts) and checks what clients and operators see
// (scenario.ts). Runs in network namespaces of its own. Exits with 1 on a violation, or with 2 if
// namespaces or nftables are unavailable.

import { Command, Option } from 'commander'
import { wholeNumber } from '../../../../src/cli/commands/arguments.ts'
import { FIREWALL_PROBE, sandboxedMain } from '../netns/sandbox.ts'
import { FAULTS } from './faults.ts'
import { type Options, runHalfFailure } from './scenario.ts'

function inside(args: readonly string[], parent: string): Promise<number> {
  const fault = new Option('--fault <name>', 'what fails').choices(Object.keys(FAULTS))
  const options = new Command('torture:half')
    .addOption(fault.makeOptionMandatory())
    .option('--seconds <n>', 'how long it lasts before a broker is stopped', wholeNumber(30), 40)
    .option('--topics <n>', 'how many topics are written (default: 12 or 24)', wholeNumber(1))
    .option('--log-chars <n>', 'of each broker’s log, shown after a violation', wholeNumber(0), 0)
    .parse([...args], { from: 'user' })
    .opts<Options>()
  return runHalfFailure(options, parent)
}

await sandboxedMain(import.meta.url, inside, FIREWALL_PROBE)
