// Test files without node:test's tracking of promises, which takes a quarter of the time where they are made by the million.
//
// The runner follows every promise with an async hook, for two reasons: to know in which `describe` a test is declared, and whose
// an uncaught error is. It has no option to stop that, so the hook is taken as it is made, and switched off when all tests are
// declared. An uncaught error still fails the run, but names no test: `node --test` on the file alone does.

import hooks, { type AsyncHook } from 'node:async_hooks'

/** `declare` imports the test files; nothing may have imported node:test before. */
export async function untracked(declare: () => Promise<unknown>): Promise<void> {
  const { createHook } = hooks
  let runners: AsyncHook | undefined
  hooks.createHook = (callbacks) => {
    hooks.createHook = createHook
    runners = createHook(callbacks)
    return runners
  }
  await declare()
  runners?.disable()
}
