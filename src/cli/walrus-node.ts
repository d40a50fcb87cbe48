// Entry point of `walrus-node`: a broker that is configured with Walrus's flags and variables.

import { EXIT_CONFIG } from '../app/broker/exit-codes.ts'
import { packageVersion } from '../app/version.ts'
import { hasCode } from '../base/has-code.ts'
import { printFailure } from './failure.ts'
import { rootCommand } from './grammar.ts'
import { terminalOutput } from './output.ts'
import { serve } from './server/server-command.ts'
import { addWalrusFlags, type WalrusFlags, walrusConfig } from './server/walrus-flags.ts'

const program = addWalrusFlags(rootCommand('walrus-node'))
  .description('run an EastGuard broker that serves the Walrus protocol')
  .version(packageVersion())
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : EXIT_CONFIG))
  .parse()

try {
  process.exit(await serve(() => walrusConfig(program.opts<WalrusFlags>(), process.env)))
} catch (error) {
  if (!hasCode(error, 'INVALID_CONFIG')) throw error
  printFailure(terminalOutput(false), error)
  process.exitCode = EXIT_CONFIG
}
