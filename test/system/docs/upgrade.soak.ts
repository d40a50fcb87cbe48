// Follows the upgrade guide from the previous release: an upgrade, a rollback and a final upgrade.

import assert from 'node:assert/strict'
import { resolve } from 'node:path'
import { test } from 'node:test'
import { buildCommit, PREVIOUS_RELEASE } from '../../compat/checkout.ts'
import { assertShown } from './shown-output.ts'
import { RESTART_BROKER, startBroker } from './special-cases.ts'
import { Terminal } from './terminal.ts'

const GUIDE = 'docs/operate/upgrade.md'

test('an upgrade, a rollback and a finalization print what the guide shows', async (t) => {
  const { commit, version } = PREVIOUS_RELEASE
  const [previous, current] = [buildCommit(commit), resolve('.')]
  const terminal = await Terminal.open()
  t.after(() => terminal.close())
  const install = (root: string): void =>
    terminal.write('bin/eastguard', `#!/bin/sh\nexec node ${root}/build/bin/eastguard.js "$@"\n`)
  const restartWith = (root: string): Promise<string> => {
    install(root)
    return terminal.run(`eg-cli rolling-restart --exec '${RESTART_BROKER}'`)
  }
  install(previous)
  await terminal.run(`export EASTGUARD_SEEDS=127.0.1.1:2921 EASTGUARD_UPGRADE_FINALIZATION=manual
${[1, 2, 3].map(startBroker).join('\n')}`)
  assertShown(GUIDE, `From ${version}`, await restartWith(current))

  const rollback = await restartWith(previous)
  assert.deepEqual(rollback.match(/(?<=has caught up and runs ).*/g), [version, version, version])
  const plan = await terminal.run('eg-cli rolling-restart --dry-run --json')
  assert.deepEqual(plan.match(/(?<="version":")[^"]*/g), [version, version, version])
  const preview = 'eg-cli finalize-upgrade --dry-run'
  assertShown(GUIDE, 'Rolling back', rollback + (await terminal.run(preview)))

  await restartWith(current)
  const finalized = await terminal.run(`${preview}; eg-cli finalize-upgrade --yes`)
  assertShown(GUIDE, 'Keep a way back', finalized)
})
