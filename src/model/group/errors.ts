// The refusals of a change to a group.

import { EastGuardError } from '../../base/errors.ts'

export function unknownGroup(group: string, hint?: string): EastGuardError {
  return new EastGuardError(
    'UNKNOWN_GROUP',
    `there is no group named '${group}'`,
    hint === undefined ? {} : { hint },
  )
}

export function groupActive(group: string): EastGuardError {
  return new EastGuardError('GROUP_ACTIVE', `group '${group}' has active members`)
}
