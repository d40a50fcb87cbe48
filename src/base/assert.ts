// Assertions check internal invariants. They stay on in production, and a failure is a bug.
// External failures, such as a bad frame or a full disk, are EastGuardErrors (errors.ts).

export class AssertionFailed extends Error {
  override readonly name: string = 'AssertionFailed'
}

let observer: ((failure: AssertionFailed) => void) | undefined

/** Lets a simulation fail even if a retry loop catches the failure. */
export function observeAssertions(onFailure: typeof observer): void {
  observer = onFailure
}

function fail(invariant: string): never {
  const failure = new AssertionFailed(invariant)
  observer?.(failure)
  throw failure
}

export function assert(condition: unknown, invariant: string): asserts condition {
  if (!condition) fail(invariant)
}

/** The end of an exhaustive `switch`: a compile error when a case is missing, a crash if one gets here. */
export function unreachable(value: never): never {
  return fail(`unreachable: ${JSON.stringify(value)}`)
}
