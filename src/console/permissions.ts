// The operations denied to the logged-in user, for disabling buttons. The broker checks every request.

import type { AccessOperation, ResourceType } from '../model/access/types.ts'
import type { ApiPermissions } from '../model/http-api.ts'
import { get, queryOf, refusal } from './api.ts'
import { usePoll } from './hooks.ts'

/** The reason for each operation that is not allowed. */
export type Denied = Partial<Readonly<Record<AccessOperation, string>>>

function pathFor(resource: ResourceType, name: string): string {
  return `whoami/permissions?${queryOf({ resource, name })}`
}

/** Undefined until the broker has answered. */
export function useDenied(resource: ResourceType, name: string = ''): Denied | undefined {
  const { data, error } = usePoll<ApiPermissions>(pathFor(resource, name), 10_000)
  return data?.denied ?? (error && {})
}

/** For a resource that a dialog names. Throws unless the user has the grant. */
export async function requireGrant(
  operation: AccessOperation,
  name: string,
  resource: ResourceType = 'topic',
): Promise<void> {
  const reason = (await get<ApiPermissions>(pathFor(resource, name))).denied[operation]
  if (reason !== undefined) throw refusal(reason, 'ask an administrator for the grant')
}

export async function isGranted(operation: AccessOperation, topic: string): Promise<boolean> {
  return (await get<ApiPermissions>(pathFor('topic', topic))).denied[operation] === undefined
}
