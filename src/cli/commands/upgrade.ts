// The finalize-upgrade command.

import type { Command } from 'commander'
import { EastGuardError } from '../../base/errors.ts'
import type { UpgradeStatus } from '../../model/cluster/upgrade.ts'
import { lacksMode } from '../../model/topic/deduplication-mode.ts'
import type { CommandContext } from '../context.ts'
import { ifAvailable } from './broker-survey.ts'
import { requireConsent } from './consent.ts'
import { startLookups } from './lookup.ts'

interface Flags {
  readonly yes?: true
  readonly dryRun?: true
}

export function addUpgradeCommand(program: Command, context: () => CommandContext): void {
  program
    .command('finalize-upgrade')
    .description('turn on the features of the new release, which ends the option to roll back')
    .option('--dry-run', "only show the feature level and each broker's release")
    .option('--yes', 'skip the confirmation prompt')
    .action((flags: Flags) => finalize(context(), flags))
}

async function finalize(context: CommandContext, flags: Flags): Promise<void> {
  const { client, call, out } = context
  const before = await client.admin().describeUpgrade(call)
  const level = Math.max(...before.brokers.map(({ supportedLevel }) => supportedLevel))
  const isPending = level > before.featureLevel
  const isReady = before.brokers.every(({ supportedLevel }) => supportedLevel === level)
  if (!out.json) {
    await out.table(
      ['node', 'version', 'supported level'],
      before.brokers.map(({ nodeNumber, version, supportedLevel }) => [
        nodeNumber,
        version || 'down',
        supportedLevel || '-',
      ]),
    )
  }
  if (isPending) await warnOfStrictTopics(context)
  let after = before
  if (isPending && flags.dryRun !== true) {
    const question = `raise the feature level from ${before.featureLevel} to ${level}? No broker can be rolled back afterwards`
    if (!isReady) throw notReady(before, level)
    await requireConsent(context, flags, question)
    after = await client.admin().finalizeUpgrade(call)
  }
  const { featureLevel } = after
  if (out.json) {
    await out.document({
      feature_level: featureLevel,
      previous_feature_level: before.featureLevel,
      finalized: featureLevel >= level,
      brokers: after.brokers.map(({ nodeNumber, version, supportedLevel }) => ({
        node_number: nodeNumber,
        version: version || null,
        supported_level: supportedLevel || null,
      })),
    })
  } else if (!isPending)
    await out.line(`the feature level is ${featureLevel}: there is nothing to finalize`)
  else if (flags.dryRun !== true) await out.line(`the feature level is now ${featureLevel}`)
  else if (isReady)
    await out.line(`the feature level is ${featureLevel}; it can be raised to ${level}`)
  if (isPending && !isReady) throw notReady(before, level)
}

/** Level 6 stores the mode `strict` in each topic that has a deduplication window but no mode. */
async function warnOfStrictTopics(context: CommandContext): Promise<void> {
  const topics = await startLookups(context)((admin, call) => admin.describeTopics(undefined, call))
  const names = topics?.filter(({ policy }) => lacksMode(policy)).map(({ name }) => name)
  if (names?.length === 0) return
  const which =
    names === undefined ? '' : `. Among the topics that you may describe: ${names.join(', ')}`
  context.out.warn(
    `topics with a deduplication window become strict, so a known id and key with another value fails with DEDUPLICATION_CONFLICT, unless you set deduplication_mode=id${which}`,
  )
}

/** Reminds the operator of an upgrade that only waits for finalize-upgrade. */
export async function noteHeldUpgrade({ client, call, out }: CommandContext): Promise<void> {
  const status = await ifAvailable(client.admin().describeUpgrade(call))
  if (status?.brokers.every(({ supportedLevel }) => supportedLevel > status.featureLevel) === true)
    out.note(
      `the upgrade is not finalized, so its new features are off: see docs/operate/upgrade.md`,
    )
}

function notReady({ brokers }: UpgradeStatus, level: number): EastGuardError {
  const behind = brokers.filter(({ supportedLevel }) => supportedLevel < level)
  return refusal(
    `these brokers are down or run an earlier release: ${behind.map(({ nodeNumber }) => nodeNumber).join(', ')}`,
  )
}

function refusal(reason: string): EastGuardError {
  return new EastGuardError('UNSUPPORTED_VERSION', `the upgrade cannot be finalized: ${reason}`, {
    hint: 'start or upgrade every broker that has not been removed, then try again',
  })
}
