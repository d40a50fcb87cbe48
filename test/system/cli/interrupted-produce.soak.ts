// Ctrl-C and --start-at under a quota, and with the brokers of the previous release.

import { join } from 'node:path'
import { test } from 'node:test'
import { buildCommit, PREVIOUS_RELEASE } from '../../compat/checkout.ts'
import { secureCluster } from '../../support/cli/produce-runs.ts'
import { throughFaults, underQuota } from './interrupted-produce.ts'

function previousProgram(): string {
  return join(buildCommit(PREVIOUS_RELEASE.commit), 'build/bin/eastguard.js')
}

test('produce resumes exactly under a low quota, with compaction and short retention', async (t) =>
  underQuota(t, await secureCluster(t)))

test('produce resumes exactly under a low quota of the previous release', async (t) =>
  underQuota(t, await secureCluster(t, previousProgram())))

test('produce resumes exactly through a split and a killed leader of the previous release', async (t) =>
  throughFaults(t, await secureCluster(t, previousProgram())))
