// Assertions check internal invariants. They stay on in production, and a failure is a bug.
// External failures, such as a bad frame or a full disk, are EastGuardErrors (errors.ts).

export class AssertionFailed extends Error {
  override readonly name: string = 'AssertionFailed'
}

const observers = new Set<(failure: AssertionFailed) => void>()

/** Reports every failure, even one that is then caught. Returns a function that ends the reports. */
export function observeAssertions(onFailure: (failure: AssertionFailed) => void): () => void {
  observers.add(onFailure)
  return () => void observers.delete(onFailure)
}

/** Also used for the failures of a worker thread, which has no observers of its own. */
export function reportAssertion(failure: AssertionFailed): void {
  for (const observer of observers) observer(failure)
}

function fail(invariant: string): never {
  const failure = new AssertionFailed(invariant)
  reportAssertion(failure)
  throw failure
}

export function assert(condition: unknown, invariant: string): asserts condition {
  if (!condition) fail(invariant)
}

/** The end of an exhaustive `switch`: a compile error when a case is missing, a crash if one gets here. */
export function unreachable(value: never): never {
  return fail(`unreachable: ${JSON.stringify(value)}`)
}
