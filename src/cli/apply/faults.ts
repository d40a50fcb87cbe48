// Collects what is wrong with a cluster file, so that one run reports all of it.

import { InvalidArgumentError } from 'commander'
import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import { printable } from '../../base/printable.ts'
import { UsageError } from '../failure.ts'
import { plural } from '../output.ts'

const SHOWN_MAX = 20
/** The errors that are about an entry, and not about the connection. */
const REFUSALS: readonly ErrorCode[] = [
  'INVALID_ARGUMENT',
  'INVALID_POLICY',
  'INVALID_TOPIC_NAME',
  'TOPIC_PROTECTED',
]

interface Fault {
  readonly line: number
  readonly code: ErrorCode
  readonly message: string
}

export class Faults {
  private readonly fileName: string
  /** By text, because `topic_defaults` and aliases repeat an entry. */
  private readonly found = new Map<string, Fault>()

  constructor(fileName: string) {
    this.fileName = fileName
  }

  add(line: number, message: string, code: ErrorCode = 'INVALID_ARGUMENT'): undefined {
    this.found.set(printable(`${this.fileName}:${line}: ${message}`), { line, code, message })
  }

  /** Rethrows an error that is no refusal. */
  addError(line: number, error: unknown, prefix: string = ''): undefined {
    if (error instanceof UsageError || error instanceof InvalidArgumentError)
      return this.add(line, prefix + error.message)
    if (!(error instanceof EastGuardError) || !REFUSALS.includes(error.code)) throw error
    return this.add(line, prefix + error.message, error.code)
  }

  /** Undefined if `work` refuses. */
  attempt<T>(line: number, work: () => T, prefix: string = ''): T | undefined {
    try {
      return work()
    } catch (error) {
      return this.addError(line, error, prefix)
    }
  }

  /** The error has the code of the first fault. */
  throwIfAny(): void {
    const sorted = [...this.found].sort(([, a], [, b]) => a.line - b.line)
    const faults = sorted.map(([, fault]) => fault)
    if (faults[0] === undefined) return
    const lines = sorted.slice(0, SHOWN_MAX).map(([text]) => text)
    if (faults.length > SHOWN_MAX)
      lines.push(`and ${plural(faults.length - SHOWN_MAX, 'more fault')}`)
    throw new EastGuardError(faults[0].code, lines.join('\n'), {
      detail: { faults },
      hint: 'nothing was changed',
    })
  }
}
