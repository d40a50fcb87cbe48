// Prints SDK warnings and errors as CLI notes, dropping consecutive duplicates. Clients outlive
// commands, so `out` is set to the output of the running command. Silent with --json.

import type { Output } from './output.ts'

export class NotesLog {
  out: Output | undefined
  private last = ''

  debug(): void {}
  info(): void {}
  warn(message: string): void {
    if (message !== this.last) this.out?.note(message)
    this.last = message
  }
  error(message: string): void {
    this.warn(message)
  }
}
