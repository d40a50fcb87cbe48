// Retries an open that failed for lack of file descriptors. Such a failure has no side effects and
// usually passes, so the caller just sees a slow disk. Writes and syncs are never retried.

import { setTimeout as sleep } from 'node:timers/promises'
import { errorCode } from './faults.ts'

/** Delay between attempts to open. */
const PAUSE_MS = 20

/** Called when an open hits the descriptor limit of the process (EMFILE) or system (ENFILE). */
export type NoDescriptor = (path: string) => void

/** `open` must be safe to repeat. */
export async function withDescriptor<T>(
  path: string,
  open: () => Promise<T>,
  missed: NoDescriptor,
): Promise<T> {
  for (;;) {
    try {
      return await open()
    } catch (error) {
      const code = errorCode(error)
      if (code !== 'EMFILE' && code !== 'ENFILE') throw error
      missed(path)
      await sleep(PAUSE_MS)
    }
  }
}
