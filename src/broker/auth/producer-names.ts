// The rule for the groups in which named producers register (client/producer/producer-name.ts).
//
// Any write to such a group can fence the name's owner or lock it out. So it needs `produce` on the
// topics in the request and on those that are registered. The check reads only what every release
// stores, and runs on the caller's broker, whatever release the coordinator has.

import { isProducerGroup } from '../../model/group/name.ts'
import type { OffsetCommit } from '../../model/group/offsets.ts'
import type { TopicId } from '../../model/ids.ts'
import type { RequestContext } from '../api/request-context.ts'
import type { Guard, Permission } from './guard.ts'
import { type AsyncCall, onGroup, onTopic, type Rule } from './rule.ts'

interface Write {
  readonly group: string
  /** The topics that the write adds. Undefined if it cannot create the group. */
  readonly topics?: readonly { readonly topicId: TopicId }[]
}

/** `writeOf` returns undefined for a call that only a member of the group can make. */
export function protectsNames<Args extends unknown[], Result>(
  writeOf: NoInfer<(args: Args) => Write | undefined>,
): Rule<AsyncCall<Args, Result>> {
  return (call, guard, name) =>
    async (context, ...args) => {
      const write = writeOf(args)
      if (write !== undefined && isProducerGroup(write.group) && !guard.isExempt(context))
        await checkWrite(guard, context, name, write)
      return await call(context, ...args)
    }
}

async function checkWrite(
  guard: Guard,
  context: RequestContext,
  call: string,
  { group, topics }: Write,
): Promise<void> {
  const requested = producing(topics ?? [])
  const lacking = await firstMissing(guard, context, requested)
  if (lacking !== undefined) throw guard.denial(context, call, lacking)
  const registrations = (await guard.offsets.fetch(context, group))?.offsets ?? []
  const registered = producing(registrations)
  const deny = (reason: string): Error =>
    guard.deny(context, call, onGroup('consume', group), `group '${group}' ${reason}`)
  if (topics?.length === 0 && registered.length === 0)
    throw deny('is reserved for a named producer; use another group name')
  if ((await firstMissing(guard, context, registered)) === undefined) return
  // The owner keeps its name after it has lost the grant for a topic that it wrote earlier. If no
  // user is recorded, only the topics of the latest producer count.
  const user = context.principal?.name
  const owner = await guard.offsets.lastWriter(context, group)
  if (user !== undefined && owner === user) return
  const needed = owner === undefined ? producing(ofLatestProducer(registrations)) : registered
  const missing = await firstMissing(guard, context, needed)
  if (missing === undefined) return
  const topic = guard.actionOf(missing)?.name
  const isVisible = topic !== undefined && guard.allows(context, onTopic('describe', topic))
  throw deny(
    `belongs to a named producer of ${isVisible ? `topic '${topic}'` : 'a topic'}, on which user '${user}' has no grant for produce; a user that has can free the name with delete-group`,
  )
}

/** A registration's offset is its generation, and its metadata ends with the producer's instance. */
function ofLatestProducer(registrations: readonly OffsetCommit[]): readonly OffsetCommit[] {
  const instanceOf = ({ metadata }: OffsetCommit): string | undefined => metadata.split(' ').at(-1)
  const latest = registrations.reduce((a, b) => (b.offset > a.offset ? b : a))
  return registrations.filter((each) => instanceOf(each) === instanceOf(latest))
}

function producing(partitions: readonly { readonly topicId: TopicId }[]): Permission[] {
  const topicIds = new Set(partitions.map(({ topicId }) => topicId))
  return Array.from(topicIds, (topicId) => onTopic('produce', { topicId }))
}

async function firstMissing(
  guard: Guard,
  context: RequestContext,
  permissions: readonly Permission[],
): Promise<Permission | undefined> {
  const isMissing = (permission: Permission): boolean => !guard.allows(context, permission)
  const missing = permissions.find(isMissing)
  if (missing === undefined) return undefined
  await guard.catchUp(context, missing, permissions)
  return permissions.find(isMissing)
}
