// Rejects unknown option names, which plain JavaScript would silently ignore.

import { EastGuardError } from '../../base/errors.ts'
import { nearestName } from '../../base/nearest-name.ts'
import { adviceFor } from './equivalents.ts'

/** Throws INVALID_ARGUMENT, naming `owner`, for an option that is not in `names`. */
export function checkNames(owner: string, options: object, names: readonly string[]): void {
  for (const name of Object.keys(options)) {
    if (!names.includes(name)) throw unknownName(owner, name, names)
  }
}

export function unknownName(owner: string, name: string, names: readonly string[]): EastGuardError {
  const near = nearestName(name, names)
  const known = names.length === 0 ? 'it takes no options' : `use ${names.join(', ')}`
  const hint = adviceFor(owner, name) ?? (near === undefined ? known : `did you mean ${near}?`)
  return new EastGuardError('INVALID_ARGUMENT', `${owner} has no '${name}'; ${hint}`)
}
