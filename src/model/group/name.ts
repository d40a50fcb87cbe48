import { EastGuardError } from '../../base/errors.ts'

export const GROUP_NAME_MAX = 512

/** A named producer is registered as the group with this prefix and its name. */
export const PRODUCER_GROUP_PREFIX = 'producer:'

export function isProducerGroup(group: string): boolean {
  return group.startsWith(PRODUCER_GROUP_PREFIX)
}

/** Throws INVALID_GROUP_NAME. The rules are loose because Kafka allows any group id. */
export function checkGroupName(name: string): void {
  if (name.length === 0 || name.length > GROUP_NAME_MAX) {
    const message = `a group name needs 1 to ${GROUP_NAME_MAX} characters, not ${name.length}`
    throw new EastGuardError('INVALID_GROUP_NAME', message)
  }
  if (/[\p{Cc}\p{Cs}]/u.test(name)) {
    const message = `the group name ${JSON.stringify(name)} has a control character or invalid Unicode`
    throw new EastGuardError('INVALID_GROUP_NAME', message)
  }
}
