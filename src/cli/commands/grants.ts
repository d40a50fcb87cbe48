// The commands grant, revoke, list-grants and can-i.

import type { Command } from 'commander'
import { EastGuardError } from '../../base/errors.ts'
import { showGrant } from '../../model/access/grants.ts'
import { parsePattern, showPattern } from '../../model/access/pattern.ts'
import { type Grant, OPERATIONS_OF, type ResourceType } from '../../model/access/types.ts'
import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'
import { collect } from './arguments.ts'
import { accessOf, report, usersNamed } from './users.ts'

interface Target {
  readonly topic?: readonly string[]
  readonly group?: readonly string[]
  readonly transactionalId?: readonly string[]
}

const OPERATIONS = 'describe, consume, produce, create, reshape, delete, or admin'

function withTarget(command: Command, help: string): Command {
  return command
    .option('--topic <name>', help, collect)
    .option('--group <name>', help, collect)
    .option('--transactional-id <name>', help, collect)
}

export function grantsOf(
  operations: string,
  { topic = [], group = [], transactionalId = [] }: Target,
): Grant[] {
  const words = operations.split(',').map((word) => word.trim().toLowerCase())
  if (topic.length + group.length + transactionalId.length === 0) {
    if (words.join() === 'admin')
      return [{ operation: 'admin', resource: 'cluster', name: '', prefix: false }]
    throw new UsageError(
      "give --topic, --group or --transactional-id; only 'admin' applies to the whole cluster",
    )
  }
  const on = (resource: ResourceType, pattern: string): Grant[] => {
    const known = OPERATIONS_OF[resource]
    const unknown = words.find((word) => word !== 'all' && !known.some((each) => each === word))
    if (unknown !== undefined)
      throw new UsageError(
        `'${unknown}' is not an operation on a ${resource}: use ${known.join(', ')}`,
      )
    const { name, prefix } = parsePattern(pattern)
    return known
      .filter((each) => words.includes(each) || words.includes('all'))
      .map((operation) => ({ operation, resource, name, prefix }))
  }
  return [
    ...topic.flatMap((name) => on('topic', name)),
    ...group.flatMap((name) => on('group', name)),
    ...transactionalId.flatMap((name) => on('transactional-id', name)),
  ]
}

export function addGrantCommands(program: Command, context: () => CommandContext): void {
  for (const kind of ['grant', 'revoke'] as const) {
    withTarget(
      program.command(kind),
      "a name, a prefix such as 'orders-*', or '*'; may be repeated",
    )
      .description(
        kind === 'grant'
          ? 'allow a user operations on resources or the cluster'
          : 'remove grants from a user',
      )
      .argument('<user>', 'a user, or role:NAME for a role in the tokens of the OIDC issuer')
      .argument('<operations>', `comma-separated: all, ${OPERATIONS}`)
      .action((user: string, operations: string, target: Target) =>
        change(context(), kind, user, grantsOf(operations, target)),
      )
  }
  program
    .command('list-grants')
    .description('list grants')
    .argument('[user]')
    .action(async (only: string | undefined) => {
      const { out } = context()
      const grants = (await usersNamed(context(), only)).flatMap((user) =>
        user.grants.map((grant) => ({ user: user.name, ...grant })),
      )
      if (out.json) return await out.document({ grants })
      await out.table(
        ['user', 'operation', 'resource', 'name'],
        grants.map(({ user, operation, resource, name, prefix }) => [
          user,
          operation,
          resource,
          showPattern({ name, prefix }),
        ]),
      )
    })
  withTarget(program.command('can-i'), 'an exact name')
    .description('explain whether an operation is allowed; exits with 1 if not')
    .argument('<operation>', OPERATIONS)
    .option('--as <user>', 'check for another user or a role; needs admin')
    .action(async (operation: string, options: Target & { readonly as?: string }) => {
      const [action, ...others] = grantsOf(operation, options)
      if (action === undefined || action.prefix || others.length > 0)
        throw new UsageError('can-i takes one operation and one exact name')
      const { allowed, reason } = await accessOf(context()).check(action, options.as)
      await report(context().out, { allowed, reason }, allowed ? `yes: ${reason}` : 'no')
      if (!allowed) throw new EastGuardError('NOT_AUTHORIZED', reason, { hint: '' })
    })
}

async function change(
  context: CommandContext,
  kind: 'grant' | 'revoke',
  user: string,
  grants: readonly Grant[],
): Promise<void> {
  const { out } = context
  const changed = await accessOf(context)[kind](user, grants)
  const list = grants.map(showGrant).join(', ')
  if (kind === 'grant') return await report(out, { user, changed }, `granted to ${user}: ${list}`)
  if (!changed) {
    throw new EastGuardError(
      'INVALID_ARGUMENT',
      `nothing was revoked: ${user} has no grant ${list}`,
      { hint: 'revoke a grant exactly as list-grants shows it' },
    )
  }
  await report(out, { user, changed }, `revoked from ${user}: ${list}`)
  for (const grant of grants.filter(({ prefix }) => !prefix)) {
    const { allowed, reason } = await accessOf(context).check(grant, user)
    if (allowed) out.warn(`${showGrant(grant)} is still allowed: ${reason}`)
  }
}
