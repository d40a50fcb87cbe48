// The commands that take, restore, verify, list and delete backups.

import type { Command } from 'commander'
import { EastGuardError } from '../../base/errors.ts'
import { inconsistentJob } from '../../client/admin/backups.ts'
import type { BackupOptions, VerifyBackupOptions } from '../../client/admin/backups-api.ts'
import {
  type BackupJobResult,
  type BackupJobStatus,
  describeGap,
  UPLOADS,
} from '../../model/cluster/backup.ts'
import type { CommandContext } from '../context.ts'
import { UsageError, withContext } from '../failure.ts'
import { type Output, type Progress, plural, showBytesCount } from '../output.ts'
import { wholeNumber } from './arguments.ts'
import { report } from './users.ts'

interface RestoreFlags {
  readonly from?: string
  readonly topic?: readonly string[]
  readonly uploads?: true
  readonly allowGaps?: true
  readonly requireConsistent?: true
  readonly as?: string
  readonly replicationFactor?: number
}

type Verb = 'took' | 'restored' | 'verified'

const FROM_HELP = "another cluster's object_store_url"
const ID_HELP = 'an id from list-backups; the latest by default'
const TOPIC_HELP =
  "only these topics: repeat it, separate names with commas, or use a pattern such as 'orders-*'"
const CONSISTENT_HELP = 'exit with 1 if the backup is inconsistent, which is the default'
const TAKE_ANOTHER =
  'it is kept, but is restored only by its id; take another when eg-cli health reports no alerts'
const UPLOADS_HELP = 'use what the tiered topics have uploaded, instead of a backup'

export function addBackupCommands(program: Command, context: () => CommandContext): void {
  program
    .command('backup')
    .description('back the cluster up to its object store')
    .option('--require-consistent', CONSISTENT_HELP)
    .action(() => backup(context()))
  program
    .command('restore')
    .description('restore a backup, or some of its topics')
    .argument('[backup-id]', ID_HELP)
    .option('--from <url>', FROM_HELP)
    .option('--topic <topic>', TOPIC_HELP, topicNames)
    .option('--as <name>', 'another name for --topic')
    .option('--replication-factor <N>', "replace the topics' replication factor", wholeNumber(1))
    .option('--allow-gaps', 'restore what is left of damaged topics; the exit code still says so')
    .option('--uploads', UPLOADS_HELP)
    .action((id: string | undefined, flags: RestoreFlags) => restore(context(), id ?? '', flags))
  program
    .command('verify-backup')
    .description('read a backup as a restore would, and change nothing')
    .argument('[backup-id]', ID_HELP)
    .option('--from <url>', FROM_HELP)
    .option('--topic <topic>', TOPIC_HELP, topicNames)
    .option('--uploads', UPLOADS_HELP)
    .option('--require-consistent', CONSISTENT_HELP)
    .action((id: string | undefined, flags: RestoreFlags) => verify(context(), id ?? '', flags))
  program
    .command('list-backups')
    .description('list the backups, oldest first')
    .option('--from <url>', FROM_HELP)
    .action(({ from = '' }: RestoreFlags) => list(context(), from))
  program
    .command('delete-backup')
    .description('delete a backup')
    .argument('<backup-id>')
    .option('--yes', 'skip the confirmation prompt')
    .action((id: string, { yes }: { readonly yes?: true }) => remove(context(), id, yes === true))
}

async function backup(context: CommandContext): Promise<void> {
  const result = await follow(context, 'took', (options) => context.client.admin().backup(options))
  checkConsistent(result, TAKE_ANOTHER)
}

function checkConsistent({ backupId, isConsistent }: BackupJobResult, advice: string): void {
  if (isConsistent) return
  throw withContext(new Error(`the backup ${backupId} is inconsistent`), {
    where: '',
    advice,
    detail: { backup_id: backupId },
  })
}

async function restore(context: CommandContext, id: string, flags: RestoreFlags): Promise<void> {
  const { topic = [], as: newName = '', replicationFactor = 0, allowGaps = false } = flags
  if (newName !== '' && (topic.length !== 1 || topic.join().includes('*')))
    throw new UsageError('--as needs --topic with one name')
  const request = { ...selection(id, flags), newName, replicationFactor, allowGaps }
  const result = await follow(context, 'restored', (options) =>
    context.client.admin().restore({ ...options, ...request }),
  )
  if (request.backupId !== UPLOADS)
    checkConsistent(
      result,
      'it is restored; check the latest transactions and the outputs of pipelines',
    )
}

async function verify(context: CommandContext, id: string, flags: RestoreFlags): Promise<void> {
  const request = selection(id, flags)
  if (request.backupId === UPLOADS && flags.requireConsistent)
    throw new UsageError('uploads are never consistent; leave out --require-consistent')
  const result = await follow(context, 'verified', (options) =>
    context.client.admin().verifyBackup({ ...options, ...request }),
  )
  if (request.backupId !== UPLOADS) checkConsistent(result, TAKE_ANOTHER)
}

/** An empty name is refused, because leaving it out could select all topics. */
function topicNames(text: string, earlier: readonly string[] = []): readonly string[] {
  const names = text
    .split(',')
    .map((name) => name.trim())
    .filter((name) => name !== '')
  if (names.length === 0) throw new UsageError('--topic needs a name')
  return [...earlier, ...names]
}

function selection(
  id: string,
  { from = '', topic = [], uploads }: RestoreFlags,
): VerifyBackupOptions {
  if (uploads && id !== '') throw new UsageError('--uploads takes no backup id')
  return {
    from: checkedUrl(from),
    backupId: uploads ? UPLOADS : id,
    ...(topic.length > 0 && { topics: topic }),
  }
}

async function follow(
  { out, call }: CommandContext,
  verb: Verb,
  run: (options: BackupOptions) => Promise<BackupJobResult>,
): Promise<BackupJobResult> {
  let bar: Progress | undefined
  let total: number | undefined
  const onProgress = ({ bytesDone, bytesTotal, step }: BackupJobStatus): void => {
    if (bytesTotal !== total) {
      total = bytesTotal
      bar?.stop()
      bar = out.progress(total, 'bytes')
    }
    bar?.update(bytesDone, step)
  }
  const result = await run({ ...call, onProgress })
    .finally(() => bar?.stop())
    .catch(inconsistentJob)
    .catch((error: unknown) => {
      const job =
        error instanceof EastGuardError
          ? (error.detail['job'] as BackupJobResult | undefined)
          : undefined
      for (const warning of out.json ? [] : (job?.warnings ?? [])) out.warn(warning)
      for (const gap of out.json ? [] : (job?.gaps ?? [])) out.warn(`missing: ${describeGap(gap)}`)
      throw error
    })
  await printResult(out, verb, result)
  return result
}

async function printResult(out: Output, verb: Verb, result: BackupJobResult): Promise<void> {
  const { backupId, topicsDone: topics, groups, users, bytesDone, warnings } = result
  const bytes = verb === 'verified' ? 'read' : 'copied'
  if (out.json)
    return await out.document({
      backup_id: backupId,
      topics,
      groups,
      users,
      [`${bytes}_bytes`]: bytesDone,
      consistent: result.isConsistent,
      warnings: [...warnings],
    })
  for (const warning of warnings) out.warn(warning)
  const counts = [plural(topics, 'topic'), plural(groups, 'group'), plural(users, 'user')]
  const what = backupId === UPLOADS ? 'the uploads' : `backup ${backupId}`
  await out.line(`${verb} ${what}: ${counts.join(', ')}; ${bytes} ${showBytesCount(bytesDone)}`)
}

async function list({ out, client, call }: CommandContext, from: string): Promise<void> {
  const damaged: string[] = []
  const onDamaged = (id: string): void => void damaged.push(id)
  const found = await client.admin().listBackups({ ...call, from: checkedUrl(from), onDamaged })
  if (out.json) {
    const backups = found.map(
      ({ id, clusterId, startedAtMs, finishedAtMs, isConsistent, ...rest }) => ({
        backup_id: id,
        cluster_id: clusterId,
        started_at_ms: startedAtMs,
        finished_at_ms: finishedAtMs,
        ...rest,
        consistent: isConsistent,
      }),
    )
    return await out.document({ backups, ...(damaged.length > 0 && { damaged }) })
  }
  for (const id of damaged)
    out.warn(`the backup ${id} is left out, because its manifest is damaged`)
  if (found.length === 0) return out.note('there are no backups')
  await out.table(
    ['id', 'started', 'kind', 'topics', 'groups', 'users', 'size', 'state'],
    found.map((each) => [
      each.id,
      new Date(each.startedAtMs).toISOString(),
      each.scheduled ? 'scheduled' : 'manual',
      each.topics,
      each.groups,
      each.users,
      showBytesCount(each.bytes),
      [
        each.isConsistent ? 'consistent' : 'inconsistent',
        each.gaps > 0 ? plural(each.gaps, 'gap') : [],
      ]
        .flat()
        .join(', '),
    ]),
  )
}

async function remove(
  { out, client, call, confirm, signal }: CommandContext,
  id: string,
  yes: boolean,
): Promise<void> {
  if (!yes) {
    if (confirm === undefined)
      throw new UsageError(
        `delete-backup ${id}: cannot ask for confirmation without a terminal; add --yes`,
      )
    if (!(await confirm(`delete backup ${id}?`, signal))) throw new Error('no backup was deleted')
  }
  await client.admin().deleteBackup(id, call)
  await report(out, { deleted: id }, `deleted backup ${id}`)
}

/** Refuses a URL with credentials before any message can repeat it. */
function checkedUrl(url: string): string {
  if (url.includes('?') || (!url.startsWith('file:///') && url.includes('@')))
    throw new UsageError(
      '--from takes no credentials or query; the brokers use their own credentials',
    )
  return url
}
