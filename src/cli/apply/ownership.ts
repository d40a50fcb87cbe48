// The names that a cluster file owns. Files whose `owns` do not overlap never change the same resource.

import { covers, type Pattern } from '../../model/access/pattern.ts'
import type { Grant } from '../../model/access/types.ts'

/** Undefined for a file without `owns`, which may name anything and prunes nothing. */
export type Owned = readonly Pattern[] | undefined

export function mayName(owned: Owned, name: string, prefix: boolean = false): boolean {
  return owned?.some((pattern) => covers(pattern, { name, prefix })) ?? true
}

/** The owner of a resource decides who may use it. The cluster has no name, so `admin` goes with its user. */
export function mayGrant(owned: Owned, user: string, { resource, name, prefix }: Grant): boolean {
  return resource === 'cluster' ? mayName(owned, user) : mayName(owned, name, prefix)
}
