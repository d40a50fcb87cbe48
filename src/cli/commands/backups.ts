// The commands that take, restore, list and delete backups.

import type { Command } from 'commander'
import type { BackupOptions } from '../../client/admin/backups-api.ts'
import type { BackupJobStatus } from '../../model/cluster/backup.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { type Progress, plural, showBytesCount } from '../output.ts'
import { wholeNumber } from './arguments.ts'
import { report } from './users.ts'

interface RestoreFlags {
  readonly from?: string
  readonly topic?: string
  readonly as?: string
  readonly replicationFactor?: number
}

const FROM_HELP = "another cluster's object_store_url"

export function addBackupCommands(program: Command, context: () => CommandContext): void {
  program
    .command('backup')
    .description('back the cluster up to its object store')
    .action(() => backup(context()))
  program
    .command('restore')
    .description('restore a backup, or one topic of it')
    .argument('[backup-id]', 'an id from list-backups; the latest by default')
    .option('--from <url>', FROM_HELP)
    .option('--topic <topic>', 'restore this topic only')
    .option('--as <name>', 'another name for --topic')
    .option('--replication-factor <N>', "replace the topics' replication factor", wholeNumber(1))
    .action((id: string | undefined, flags: RestoreFlags) => restore(context(), id ?? '', flags))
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

function backup(context: CommandContext): Promise<void> {
  return follow(context, 'took', (options) => context.client.admin().backup(options))
}

async function restore(
  context: CommandContext,
  backupId: string,
  { from = '', topic = '', as: newName = '', replicationFactor = 0 }: RestoreFlags,
): Promise<void> {
  if (newName !== '' && topic === '') throw new UsageError('--as needs --topic')
  const request = { from: checkedUrl(from), backupId, topic, newName, replicationFactor }
  await follow(context, 'restored', (options) =>
    context.client.admin().restore({ ...options, ...request }),
  )
}

async function follow(
  { out, call }: CommandContext,
  verb: string,
  run: (options: BackupOptions) => Promise<BackupJobStatus>,
): Promise<void> {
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
  const status = await run({ ...call, onProgress }).finally(() => bar?.stop())
  const { backupId, topicsDone: topics, groups, users, bytesDone, warnings } = status
  if (out.json)
    return await out.document({
      backup_id: backupId,
      topics,
      groups,
      users,
      copied_bytes: bytesDone,
      warnings: [...warnings],
    })
  for (const warning of warnings) out.warn(warning)
  const counts = [plural(topics, 'topic'), plural(groups, 'group'), plural(users, 'user')]
  await out.line(
    `${verb} backup ${backupId}: ${counts.join(', ')}; copied ${showBytesCount(bytesDone)}`,
  )
}

async function list({ out, client, call }: CommandContext, from: string): Promise<void> {
  const found = await client.admin().listBackups({ ...call, from: checkedUrl(from) })
  if (out.json) {
    const backups = found.map(({ id, clusterId, startedAtMs, finishedAtMs, ...rest }) => ({
      backup_id: id,
      cluster_id: clusterId,
      started_at_ms: startedAtMs,
      finished_at_ms: finishedAtMs,
      ...rest,
    }))
    return await out.document({ backups })
  }
  if (found.length === 0) return out.note('there are no backups')
  await out.table(
    ['id', 'started', 'kind', 'topics', 'groups', 'users', 'size'],
    found.map((each) => [
      each.id,
      new Date(each.startedAtMs).toISOString(),
      each.scheduled ? 'scheduled' : 'manual',
      each.topics,
      each.groups,
      each.users,
      showBytesCount(each.bytes),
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
