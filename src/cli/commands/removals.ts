// The commands that list, undo and purge what the undo window keeps.

import type { Command } from 'commander'
import { EastGuardError } from '../../base/errors.ts'
import { policyKeyName } from '../../model/topic/policy-keys.ts'
import { NO_DEADLINE_MS, type PendingRemoval } from '../../model/topic/removal.ts'
import type { CommandContext } from '../context.ts'
import { type Json, plural, showBytesCount, showDuration } from '../output.ts'
import { commandLine } from '../shell/words.ts'
import { checkCanAsk, propose } from './consent.ts'
import { startLookups } from './lookup.ts'
import { policyJson, showPolicyValue } from './policy.ts'

export function addRemovalCommands(program: Command, context: () => CommandContext): void {
  program
    .command('list-removals')
    .description('list the deletions and policy changes that can be undone')
    .argument('[topic]')
    .action((topic: string | undefined) => listRemovals(context(), topic))
  program
    .command('undo')
    .description('bring back a deleted topic, or its previous retention')
    .argument('<topic>')
    .action((topic: string) => undo(context(), topic))
  program
    .command('purge')
    .description('remove now what the undo window keeps of a topic')
    .argument('<topic>')
    .option('--yes', 'skip the confirmation prompt')
    .action((topic: string, flags: { readonly yes?: true }) => purge(context(), topic, flags))
}

async function listRemovals(
  { out, client, call }: CommandContext,
  topic: string | undefined,
): Promise<void> {
  const { windowMs, removals } = await client
    .admin()
    .listRemovals({ ...call, ...(topic !== undefined && { topic }) })
  if (out.json) return out.document({ window_ms: windowMs, removals: removals.map(removalJson) })
  if (removals.length === 0)
    out.note(
      `there is nothing to undo for ${topic === undefined ? 'the topics that you may describe' : `the name ${topic}`}`,
    )
  else
    await out.table(
      ['topic', 'kind', 'size', 'kept until', 'undo restores'],
      removals.map((each) => [
        each.topic,
        each.kind,
        showBytesCount(each.bytes),
        showDeadline(each),
        each.kind === 'deletion' ? 'the topic' : previousValues(each),
      ]),
    )
  out.note(
    windowMs > 0
      ? `the undo window is ${showDuration(windowMs)}`
      : 'the cluster has no undo window; to set one, run: eg-cli alter-config undo_window_ms=1d',
  )
}

async function undo(context: CommandContext, topic: string): Promise<void> {
  const { out, client, call } = context
  const undone = await client.admin().undoRemoval(topic, call)
  if (out.json) await out.document({ undone: removalJson(undone) })
  else if (undone.kind === 'policy') {
    await out.line(`restored the policy of ${topic}`)
    for (const line of previousValues(undone)) await out.line(`  ${line}`)
  } else {
    await out.line(`restored ${topic}`)
    out.note('restart the clients that stopped when it was deleted')
  }
  if (undone.kind === 'deletion') await warnOfMissingCommits(context, topic)
  const next = await findRemoval(context, topic)
  if (next?.kind !== 'policy') return
  out.warn(
    undone.kind === 'policy'
      ? `its policy was changed back and forth, so retention and compaction pause until you confirm these values with '${commandLine('purge', topic)}'; another undo restores ${previousValues(next).join(', ')}`
      : `an earlier change of its policy is still pending; ${undoAdvice(next)}`,
  )
}

export async function notePendingPolicy(context: CommandContext, topic: string): Promise<void> {
  const removal = await findRemoval(context, topic)
  if (removal?.kind === 'policy')
    context.out.note(
      `a change of its policy is pending (before, ${previousValues(removal).join(', ')}); ${undoAdvice(removal)}`,
    )
}

/** Only the client knows where it was in such a partition, so a broker cannot commit for it. */
async function warnOfMissingCommits(context: CommandContext, topic: string): Promise<void> {
  const lookUp = startLookups(context)
  const [view, readers] = await Promise.all([
    lookUp((admin, call) => admin.describeTopic(topic, call)),
    lookUp((admin, call) => admin.listReaders(topic, call)),
  ])
  for (const { group, kind, offsets } of readers?.groups ?? []) {
    const missing = new Set(view?.logStartOffsets.keys())
    for (const { partition, offset } of offsets) if (offset !== null) missing.delete(partition)
    if (kind !== 'kafka' || missing.size === 0) continue
    const reset = `reset-offsets --topic=${topic} --partition=${[...missing].join()}`
    context.out.warn(
      `the group ${group} has no commit in ${plural(missing.size, 'partition')}, where auto.offset.reset=latest skips the records that arrive before it rejoins; to read those partitions from their start, stop the group and run: ${commandLine(reset, group, 'earliest')}`,
    )
  }
}

async function purge(
  context: CommandContext,
  topic: string,
  flags: { readonly yes?: true },
): Promise<void> {
  const { out, client, call } = context
  checkCanAsk(context, flags, `purge ${topic}`)
  if (flags.yes !== true) {
    const found = await findRemoval(context, topic)
    await propose(context, {
      consequences: [
        ...(found ? [`this would remove ${keptText(found)}`] : []),
        'a purge cannot be undone',
      ],
      asks: true,
      question: `purge ${topic}?`,
      declined: `${topic} was not purged`,
    })
    const [current] = (await client.admin().listRemovals({ ...call, topic })).removals
    if (
      found &&
      current &&
      (current.kind !== found.kind || current.deadlineMs !== found.deadlineMs)
    ) {
      throw new EastGuardError(
        'NO_PENDING_REMOVAL',
        `${topic} was changed again during the question, and was not purged`,
      )
    }
  }
  const purged = await client.admin().purgeRemoval(topic, call)
  if (out.json) await out.document({ purged: removalJson(purged) })
  else await out.line(`purged ${keptText(purged)}`)
}

function keptText({ topic, kind, bytes }: PendingRemoval): string {
  const what =
    kind === 'deletion'
      ? `the deleted topic ${topic}`
      : `the records that only the previous policy of ${topic} kept`
  return `${what} (${kind === 'policy' ? 'up to ' : ''}${showBytesCount(bytes)})`
}

async function findRemoval(
  context: CommandContext,
  topic: string,
): Promise<PendingRemoval | undefined> {
  const lookUp = startLookups(context)
  return (await lookUp((admin, call) => admin.listRemovals({ ...call, topic })))?.removals[0]
}

/** A warning for a command whose checks see only the topics that clients see. */
export async function uncheckedDeletions(context: CommandContext): Promise<string[]> {
  const found = await startLookups(context)((admin, call) => admin.listRemovals(call))
  const count = found?.removals.filter(({ kind }) => kind === 'deletion').length ?? 0
  if (count === 0) return []
  return [
    `the replicas of ${plural(count, 'deleted topic')} were not checked; first undo any that you need, which 'eg-cli list-removals' shows`,
  ]
}

/** For the question before a change. Empty if the window is unknown. */
export function windowLines(windowMs: number | null): string[] {
  if (windowMs === null) return []
  return windowMs > 0
    ? [`the undo window is ${showDuration(windowMs)}`]
    : ['the cluster has no undo window, so removed records cannot be brought back']
}

/** After a change: says until when and how it can be undone. Returns that time, if it is known. */
export async function noteUndo(
  context: CommandContext,
  topic: string,
  windowMs: number | null,
): Promise<number | null> {
  if (windowMs === 0) return null
  const removal = await findRemoval(context, topic)
  context.out.note(
    removal === undefined
      ? `to see whether this can be undone, run: ${commandLine('list-removals', topic)}`
      : undoAdvice(removal),
  )
  return removal?.deadlineMs ?? null
}

function undoAdvice(removal: PendingRemoval): string {
  return `until ${showDeadline(removal)}, you can undo this with: ${commandLine('undo', removal.topic)}`
}

function showDeadline({ deadlineMs }: PendingRemoval): string {
  if (deadlineMs >= NO_DEADLINE_MS) return 'a purge'
  return new Date(deadlineMs).toISOString().replace(/\.\d+Z$/, 'Z')
}

function previousValues({ previous }: PendingRemoval): string[] {
  return Object.entries(previous).map(
    ([key, value]) => `${policyKeyName(key)}: ${showPolicyValue(key, value)}`,
  )
}

function removalJson({ topic, topicId, kind, deadlineMs, bytes, previous }: PendingRemoval): Json {
  return {
    topic,
    topic_id: topicId,
    kind,
    deadline_ms: deadlineMs,
    bytes,
    previous_policy: policyJson(previous),
  }
}
