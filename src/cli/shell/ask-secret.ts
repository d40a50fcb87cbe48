// A terminal prompt without echo or history.

import { createInterface } from 'node:readline'
import { EastGuardError } from '../../base/errors.ts'
import { printable } from '../../base/printable.ts'

/** Rejects with ABORTED on Ctrl-C or Ctrl-D. */
export async function askSecret(prompt: string): Promise<string> {
  const { stdin, stderr } = process
  // Detach the REPL, if there is one, so that it neither echoes nor records the input.
  const listeners = stdin.listeners('keypress') as (() => void)[]
  stdin.removeAllListeners('keypress')
  const terminal = createInterface({ input: stdin, terminal: true, historySize: 0 })
  stderr.write(printable(prompt))
  try {
    return await new Promise((resolve, reject) => {
      terminal.once('line', resolve)
      terminal.once('close', () => reject(new EastGuardError('ABORTED', 'no password was entered')))
    })
  } finally {
    terminal.close()
    stderr.write('\n')
    for (const listener of listeners) stdin.on('keypress', listener)
    if (listeners.length > 0) stdin.setRawMode(true).resume()
  }
}
