// Assertions check internal invariants. They stay on in production, and a failure is a bug.
// External failures, such as a bad frame or a full disk, are EastGuardErrors (errors.ts).

export class AssertionFailed extends Error {
  override readonly name: string = 'AssertionFailed'
}

export function assert(condition: unknown, invariant: string): asserts condition {
  if (!condition) throw new AssertionFailed(invariant)
}

/** The end of an exhaustive `switch`: a compile error when a case is missing, a crash if one gets here. */
export function unreachable(value: never): never {
  throw new AssertionFailed(`unreachable: ${JSON.stringify(value)}`)
}
