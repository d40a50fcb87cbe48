// Builds everything the package ships. npm runs this as `prepack` for `npm pack`, and as `prepare`
// when another project installs from a git URL or a directory.

import { execSync } from 'node:child_process'
import { existsSync, realpathSync } from 'node:fs'

const { npm_lifecycle_event, npm_command, npm_config_local_prefix, npm_config_global } = process.env

// npm also runs `prepare` after `npm ci` and `npm install` in a clone, and again after `prepack`.
const redundant =
  npm_lifecycle_event === 'prepare' &&
  ['ci', 'install', 'pack', 'publish'].includes(npm_command) &&
  npm_config_global !== 'true' &&
  npm_config_local_prefix !== undefined &&
  realpathSync(npm_config_local_prefix) === realpathSync('.')

/** Output goes to standard error: scripts read the file name that `npm pack` prints. */
function run(command) {
  execSync(command, { stdio: ['ignore', 2, 2] })
}

if (!redundant) {
  // The flags override settings inherited from the outer npm command.
  if (!existsSync('node_modules/typescript')) {
    run('npm ci --include=dev --ignore-scripts --no-global --no-dry-run --no-audit --no-fund')
  }
  run('npm run -s --no-global build')
  await import('./commonjs.mjs')
}
