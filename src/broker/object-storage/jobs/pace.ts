// Keeps the work on the object store within the broker's budget for background work.

import type { Scope } from '../../../base/scope.ts'
import type { WorkKind } from '../../../core/budget/kinds.ts'
import type { BackgroundBudget } from '../../common/background-budget.ts'
import { throwIfStopped } from '../../common/errors.ts'

/** Reports a step that was done, and resolves when the next may start. Rejects once the scope stops. */
export async function pace(
  { scope, budget }: { readonly scope: Scope; readonly budget: BackgroundBudget },
  kind: WorkKind,
  bytes: number,
): Promise<void> {
  await scope.wait(budget.afterStep(kind, bytes))
  throwIfStopped(scope)
}
