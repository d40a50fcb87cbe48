// Asks before a change that loses something.

import type { CommandContext } from '../context.ts'
import { UsageError } from '../failure.ts'

export function requireConsent(
  context: CommandContext,
  { yes }: { readonly yes?: true },
  question: string,
): Promise<void> {
  return propose(context, {
    consequences: [],
    asks: !yes,
    question,
    declined: 'nothing was changed',
  })
}

/** For a command that always asks: fails before it looks anything up. */
export function checkCanAsk(
  { confirm }: CommandContext,
  { yes }: { readonly yes?: true },
  command: string,
): void {
  if (yes !== true && confirm === undefined)
    throw new UsageError(`${command}: cannot ask for confirmation without a terminal; add --yes`)
}

interface Proposal {
  readonly consequences: readonly string[]
  readonly asks: boolean
  readonly question: string
  /** The error after a no. */
  readonly declined: string
}

/** States the consequences and asks, or fails without a terminal. With --json, only a question shows them. */
export async function propose(
  { confirm, signal, out }: CommandContext,
  { consequences, asks, question, declined }: Proposal,
): Promise<void> {
  if ((asks && confirm !== undefined) || !out.json) for (const line of consequences) out.error(line)
  if (!asks) return
  if (confirm === undefined)
    throw new UsageError(`cannot ask without a terminal; add --yes to confirm: ${question}`)
  if (!(await confirm(question, signal))) throw new Error(declined)
}
