// Compares the topics of a file with the cluster's, and finds what the brokers would refuse.

import { findGrant } from '../../model/access/grants.ts'
import { type AccessOperation, type Grant, NO_QUOTA } from '../../model/access/types.ts'
import { countServers, serverOfListed } from '../../model/cluster/servers.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { describeBrokers } from '../commands/servers.ts'
import { accessOf } from '../commands/users.ts'
import { plural } from '../output.ts'
import type { Section } from './cluster-file.ts'
import { describeTopics } from './cluster-state.ts'
import { mayName } from './ownership.ts'
import { type Change, CONCURRENCY, mapConcurrently, type Plan, type Planning } from './plan.ts'
import { alteration, creation, deletion } from './topic-changes.ts'
import type { TopicEntry } from './topic-entries.ts'

/** A preview asks about every group, and has a time limit. */
const PREVIEWS_AT_ONCE = 8
const OPERATIONS: Readonly<Record<Change['action'], AccessOperation>> = {
  create: 'create',
  change: 'reshape',
  delete: 'delete',
}

interface Options {
  readonly moveKeys: boolean
  /** The caller's grants in the file, which it gets before any topic changes. */
  readonly ownGrants: readonly Grant[]
}

export async function planTopics(
  planning: Planning,
  { line: sectionLine, entries }: Section<TopicEntry>,
  { moveKeys, ownGrants }: Options,
): Promise<Plan> {
  const { context, owned, prunes, faults } = planning
  const byName = new Map(entries.map((entry) => [entry.name, entry]))
  const lineOf = (name: string): number => byName.get(name)?.line ?? sectionLine
  const existing = await context.client.admin().listTopics(context.call)
  const extra = existing.filter(
    (name) => owned !== undefined && mayName(owned, name) && !byName.has(name),
  )
  const doomed = prunes ? extra : []
  const views = await describeTopics(context, [
    ...existing.filter((name) => byName.has(name)),
    ...doomed,
  ])
  const topics = new Map(views.map((topic) => [topic.name, topic]))
  await checkRoom(planning, entries, topics)
  const changes = await mapConcurrently(
    [...byName.keys(), ...doomed],
    PREVIEWS_AT_ONCE,
    async (name) => {
      const [entry, topic] = [byName.get(name), topics.get(name)]
      try {
        if (topic === undefined) return entry && creation(context, entry)
        return await (entry === undefined
          ? deletion(context, topic)
          : alteration(context, topic, entry, moveKeys))
      } catch (error) {
        return faults.addError(lineOf(name), error, entry === undefined ? '--prune: ' : `${name}: `)
      }
    },
  )
  await mapConcurrently(
    planning.caller.user === '' ? [] : changes,
    CONCURRENCY,
    async ({ action, name }) => {
      const needed = { operation: OPERATIONS[action], resource: 'topic', name } as const
      const user = {
        name: '',
        generation: 0,
        credentials: [],
        tokens: [],
        quota: NO_QUOTA,
        grants: ownGrants,
      }
      if (findGrant(user, needed, topics.get(name)?.policy.tier) !== undefined) return
      const { allowed, reason } = await accessOf(context).check(needed)
      if (!allowed) faults.add(lineOf(name), reason, 'NOT_AUTHORIZED')
    },
  )
  return { changes, kept: prunes ? [] : extra.map((name) => ({ kind: 'topic', name })) }
}

/** Checks that the new names are free, and that there are brokers for the new replicas. */
async function checkRoom(
  { context, faults }: Planning,
  entries: readonly TopicEntry[],
  topics: ReadonlyMap<string, TopicView>,
): Promise<void> {
  const created = entries.filter(({ name }) => !topics.has(name))
  const raised = entries.filter(
    ({ name, policy }) =>
      (policy.replicationFactor ?? 1) > (topics.get(name)?.policy.replicationFactor ?? 1),
  )
  const { removals = [] } =
    created.length > 0 ? await context.client.admin().listRemovals(context.call) : {}
  const deleted = new Set(
    removals.filter(({ kind }) => kind === 'deletion').map(({ topic }) => topic),
  )
  for (const { name, line } of created)
    if (deleted.has(name))
      faults.add(
        line,
        `${name} was deleted; 'eg-cli undo ${name}' brings it back, and 'eg-cli purge ${name}' frees its name`,
        'TOPIC_DELETED',
      )
  if (created.length + raised.length === 0) return
  const brokers = (await describeBrokers(context)).filter(({ role }) => role !== 'removed')
  const servers = countServers(brokers, serverOfListed)
  for (const { name, line, policy } of new Set([...created, ...raised])) {
    const replicas = policy.replicationFactor ?? policy.minInsyncReplicas ?? 1
    if (replicas > servers)
      faults.add(
        line,
        `${name} needs ${replicas} replicas, but the cluster has room for ${plural(servers, 'replica')}`,
        'NOT_ENOUGH_BROKERS',
      )
  }
}
