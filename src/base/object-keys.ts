// The rules for the arguments of ports/object-store.ts, shared by the real and the simulated stores.

/** The most keys in a page or a removal. */
export const KEYS_MAX = 1000

const NAME = /^[\w-][\w.-]*$/

export function isObjectKey(text: string): boolean {
  return text.split('/').every((name) => NAME.test(name))
}

// Each of the following returns what is wrong with its arguments, if anything.

export function keyProblem(
  key: string,
  range?: { readonly from: number; readonly bytes: number },
): string | undefined {
  if (!isObjectKey(key)) return `${JSON.stringify(key)} is not a valid key`
  if (range === undefined) return undefined
  const { from, bytes } = range
  const valid = [from, bytes, from + bytes].every(Number.isSafeInteger) && from >= 0 && bytes >= 1
  return valid ? undefined : `${bytes} bytes from ${from} is not a valid range`
}

export function directoryProblem(directory: string): string | undefined {
  if (directory.endsWith('/') && isObjectKey(directory.slice(0, -1))) return undefined
  return `${JSON.stringify(directory)} is not a valid directory`
}

export function removalProblem(keys: readonly string[]): string | undefined {
  if (keys.length > KEYS_MAX) return `one call removes at most ${KEYS_MAX} keys`
  const invalid = keys.find((key) => !isObjectKey(key))
  return invalid === undefined ? undefined : keyProblem(invalid)
}
