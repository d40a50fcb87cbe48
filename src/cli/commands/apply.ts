// The apply command: makes the topics, users and grants match a cluster file. It keeps no state, so
// each run plans from what the cluster has, and continues an interrupted one.

import { readFileSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Command } from 'commander'
import { decodeText } from '../../app/config/text-file.ts'
import type { ClusterFile } from '../apply/cluster-file.ts'
import { connect } from '../apply/cluster-state.ts'
import { Faults } from '../apply/faults.ts'
import { type Change, carryOut, type Extra, type Plan, type Planning } from '../apply/plan.ts'
import { planTopics } from '../apply/topic-plan.ts'
import { planUsers } from '../apply/user-plan.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { type Json, plural } from '../output.ts'
import { collect } from './arguments.ts'
import { propose } from './consent.ts'

interface Options {
  readonly file: readonly string[]
  readonly dryRun?: true
  readonly prune?: true
  readonly moveKeys?: true
  readonly yes?: true
}

const STDIN = '-'
const NAMES_SHOWN = 10

export function addApplyCommand(program: Command, context: () => CommandContext): void {
  program
    .command('apply')
    .description('make topics, users and grants match a file')
    .requiredOption(
      '-f, --file <path>',
      'YAML or JSON, as export prints it; - for standard input',
      collect,
    )
    .option('--dry-run', 'print the plan and change nothing')
    .option('--prune', 'also delete what the file owns but does not list')
    .option('--move-keys', 'allow more partitions for a compacted topic')
    .option('--yes', 'skip the confirmation prompt')
    .action((options: Options) => apply(context(), options))
}

async function apply(given: CommandContext, options: Options): Promise<void> {
  const [path = STDIN, ...others] = options.file
  if (others.length > 0) throw new UsageError('apply takes one file; run it once for each')
  const faults = new Faults(path === STDIN ? 'standard input' : path)
  const sources = { env: given.env, directory: dirname(path) }
  // Loading the YAML library would slow the start of every command.
  const { readClusterFile } = await import('../apply/cluster-file.ts')
  const file = readClusterFile(await readText(given, path), sources, faults)
  const prunes = options.prune === true
  if (prunes && file.owned === undefined)
    throw new UsageError(
      "--prune needs the file to say what it owns, such as owns: ['orders-*'], or owns: ['*'] for the whole cluster",
    )
  const { context, caller } = await connect(given)
  const { out } = context
  const plan = await planOf({ context, caller, owned: file.owned, prunes, faults }, file, options)
  const { changes } = plan
  if (!out.json) await printPlan(context, plan)
  if (!options.dryRun) {
    // The file has used up standard input, so no answer could be read from it.
    await confirm(path === STDIN ? { ...context, confirm: undefined } : context, changes, options)
    await carryOut(context, changes)
    if (changes.some(({ isUndoable }) => isUndoable))
      out.note('to see what can be undone, and until when, run: eg-cli list-removals')
  }
  if (out.json) return await out.document(planJson(plan, options))
  const count = plural(changes.length, 'change')
  if (changes.length === 0) await out.line('nothing to change')
  else await out.line(options.dryRun ? `dry run: ${count} not applied` : `applied ${count}`)
}

async function readText({ stdin }: CommandContext, path: string): Promise<string> {
  if (path === STDIN) {
    if (stdin === undefined) throw new UsageError('at the prompt or in a script, give -f a path')
    const chunks: Buffer[] = []
    for await (const chunk of stdin) chunks.push(chunk as Buffer)
    return decodeText(Buffer.concat(chunks))
  }
  try {
    return decodeText(readFileSync(path))
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    throw new UsageError(
      `${path} ${code === 'ENOENT' ? 'does not exist' : `cannot be read (${code})`}`,
    )
  }
}

/** Throws with every refusal that can be foreseen. */
async function planOf(
  planning: Planning,
  { topics, users }: ClusterFile,
  options: Options,
): Promise<Plan> {
  const ownGrants = users?.entries.find(({ name }) => name === planning.caller.user)?.grants ?? []
  const parts = [
    topics &&
      (await planTopics(planning, topics, { ownGrants, moveKeys: options.moveKeys === true })),
    users && (await planUsers(planning, users)),
  ]
  planning.faults.throwIfAny()
  return {
    changes: parts.flatMap((part) => part?.changes ?? []),
    kept: parts.flatMap((part) => part?.kept ?? []),
  }
}

function linesOf(change: Change): string[] {
  return [headline(change), ...change.lines.map((line) => `  ${line}`)]
}

function headline({ action, kind, name }: Change): string {
  return `${action} ${kind} ${name}`
}

function shortList(texts: readonly string[]): string {
  const rest = texts.length - NAMES_SHOWN
  return texts.slice(0, NAMES_SHOWN).join(', ') + (rest > 0 ? ` and ${rest} more` : '')
}

async function printPlan({ out }: CommandContext, { changes, kept }: Plan): Promise<void> {
  for (const line of changes.flatMap(linesOf)) await out.line(line)
  const show = ({ kind, name, grant }: Extra): string =>
    grant === undefined ? `${kind} ${name}` : `${name}'s grant ${grant}`
  if (kept.length > 0)
    await out.line(`not in the file, and kept without --prune: ${shortList(kept.map(show))}`)
}

function confirm(
  context: CommandContext,
  changes: readonly Change[],
  { yes }: Options,
): Promise<void> {
  const asked = changes.filter(({ asks }) => asks)
  return propose(context, {
    consequences: context.out.json ? asked.flatMap(linesOf) : [],
    asks: asked.length > 0 && yes !== true,
    question: `apply the plan (${shortList(asked.map(headline))})?`,
    declined: 'nothing was changed',
  })
}

function planJson({ changes, kept }: Plan, { dryRun }: Options): Json {
  return {
    dry_run: dryRun === true,
    changes: changes.map(({ action, kind, name, asks, fields }) => ({
      action,
      kind,
      name,
      needs_confirmation: asks,
      ...fields,
    })),
    kept: kept.map((extra) => ({ ...extra })),
  }
}
