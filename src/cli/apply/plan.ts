// The changes that make a cluster match its file, and the order in which they are made.

import { forEachConcurrently } from '../../base/concurrently.ts'
import type { CommandContext } from '../context.ts'
import { withContext } from '../failure.ts'
import type { Json } from '../output.ts'
import type { Caller } from './cluster-state.ts'
import type { Faults } from './faults.ts'
import type { Owned } from './ownership.ts'

/**
 * Nothing is taken away until all else has succeeded, and the caller has its grants while it needs
 * them. Its new password comes last, because that closes its connections.
 */
const PHASES = ['users', 'topics', 'deletions', 'revocations', 'own password'] as const
type Phase = (typeof PHASES)[number]

/** Enough for the brokers to commit many changes together. */
export const CONCURRENCY = 32

export interface Planning {
  readonly context: CommandContext
  readonly caller: Caller
  readonly owned: Owned
  readonly prunes: boolean
  readonly faults: Faults
}

export interface Subject {
  readonly kind: 'topic' | 'user' | 'role'
  readonly name: string
}

/** All that changes about one topic, user or role. */
export interface Change extends Subject {
  readonly action: 'create' | 'change' | 'delete'
  readonly lines: readonly string[]
  /** The same for --json. */
  readonly fields: Readonly<Record<string, Json>>
  /** It needs a confirmation. */
  readonly asks: boolean
  /** Its records can be brought back for a while. */
  readonly isUndoable?: boolean
  readonly work: Partial<Record<Phase, () => Promise<unknown>>>
}

/** Something that the file lacks, and that stays. With `grant`, that is only this grant of the user. */
export interface Extra extends Subject {
  readonly grant?: string
}

export interface Plan {
  readonly changes: readonly Change[]
  readonly kept: readonly Extra[]
}

/** Keeps the order of `items`. */
export async function mapConcurrently<Item, Result>(
  items: readonly Item[],
  limit: number,
  work: (item: Item) => Promise<Result | undefined>,
): Promise<Result[]> {
  const results: (Result | undefined)[] = []
  await forEachConcurrently(items, limit, async (item, index) => {
    results[index] = await work(item)
  })
  return results.filter((result) => result !== undefined)
}

export async function carryOut({ out }: CommandContext, changes: readonly Change[]): Promise<void> {
  const progress = out.progress(changes.length, 'changes')
  const done: Subject[] = []
  const detail = { applied: done }
  try {
    for (const phase of PHASES) {
      const due = changes.filter(({ work }) => work[phase] !== undefined)
      await forEachConcurrently(due, CONCURRENCY, async ({ action, kind, name, work }) => {
        await work[phase]?.().catch((error: unknown) => {
          const advice = 'the plan was applied only in part; the same command continues it'
          throw withContext(error, {
            where: `could not ${action} ${kind} ${name}: `,
            advice,
            detail,
          })
        })
        if (phase === PHASES.findLast((each) => work[each] !== undefined)) done.push({ kind, name })
        progress.update(done.length, phase)
      })
    }
  } finally {
    progress.stop()
  }
}
