// A mutation is a bug that is planted by edits to the compiled code.

import type { Judge } from './judges.ts'

export interface Edit {
  /** Below build/. */
  readonly file: string
  /** Occurs once. */
  readonly find: string
  readonly replace: string
}

export interface Mutation extends Edit {
  readonly name: string
  /** For a rule that stands in several places. */
  readonly also?: Edit | readonly Edit[]
}

export interface JudgedMutation extends Mutation {
  readonly judge: Judge
}

/** Throws when the code has changed so that the mutation says nothing any more. */
export function mutate(code: string, { find, replace }: Edit, name: string): string {
  const [before, after, ...more] = code.split(find)
  if (before === undefined || after === undefined || more.length > 0) {
    throw new Error(`the mutation "${name}" does not fit: its text must occur once`)
  }
  return before + replace + after
}

export function editsOf(mutation: Mutation): readonly Edit[] {
  const { also } = mutation
  if (also === undefined) return [mutation]
  return [mutation, also].flat()
}
