// Names of options: TypeScript refuses one that there is not, JavaScript would pass over it, and over what it was to do.

import { EastGuardError } from '../base/errors.ts'
import { nearestName } from '../base/nearest-name.ts'

/** Throws INVALID_ARGUMENT for a name that is none of `names`. `whose`: of what they are options. */
export function checkNames(whose: string, options: object, names: readonly string[]): void {
  for (const name of Object.keys(options)) {
    if (!names.includes(name)) throw unknownName(whose, name, names)
  }
}

export function unknownName(whose: string, name: string, names: readonly string[]): EastGuardError {
  const near = nearestName(name, names)
  const hint = near === undefined ? `use ${names.join(', ')}` : `did you mean ${near}?`
  return new EastGuardError('INVALID_ARGUMENT', `${whose} has no '${name}'; ${hint}`)
}
