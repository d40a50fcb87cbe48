// Error output and exit codes of commands. Errors go to standard error, as JSON with --json.

import { setTimeout } from 'node:timers/promises'
import { CommanderError } from 'commander'
import { EastGuardError, messageOf } from '../base/errors.ts'
import { printableJson } from '../base/printable.ts'
import { withoutJwts } from '../model/access/oidc.ts'
import type { ApiError } from '../model/http-api.ts'
import type { Output } from './output.ts'
import { withoutLogins } from './url-login.ts'

export const EXIT_OK = 0
const EXIT_FAILED = 1
/** The command line could not be understood. */
export const EXIT_USAGE = 2
/** 128 + SIGINT: interrupted by Ctrl-C. */
export const EXIT_INTERRUPTED = 130
/** 128 + SIGPIPE: standard output was closed. */
export const EXIT_PIPE_CLOSED = 141

/** Replaces the usual hint, because a blind retry could duplicate the record. */
const MAYBE_STORED_HINT =
  'the record may have been stored: consume the topic before you send it again'

/** Replaces the SDK's hint, which names a producer option that the CLI does not have. */
const TOO_LARGE_HINT =
  'send a smaller record, or raise the topic limit: alter-topic <topic> --config max_message_bytes=<size>, at most 64MiB'

/** An invalid command line. The message should give the correct form. */
export class UsageError extends Error {
  override readonly name: string = 'UsageError'
}

/** The reason of the abort signal when the output cannot be written. Commands end silently. */
export class OutputFailure extends Error {
  override readonly name: string = 'OutputFailure'
}

/** Throws ABORTED when the user has interrupted the command. */
export function throwIfInterrupted(signal: AbortSignal): void {
  if (signal.aborted) throw interrupted()
}

export function interrupted(): EastGuardError {
  return new EastGuardError('ABORTED', 'the command was interrupted')
}

interface FailureContext {
  /** The start of the message, such as a line of the input. */
  readonly where: string
  /** Follows the error's own hint. */
  readonly advice: string
  /** Fields for the `detail` that --json prints. */
  readonly detail: object
}

const contexts = new WeakMap<object, FailureContext>()

/** Adds to what is printed for an error of any type. */
export function withContext(error: unknown, context: FailureContext): unknown {
  if (error instanceof Error) contexts.set(error, context)
  return error
}

/** Uses a Node timer, because the clock's timers do not keep the process alive. */
export async function sleepUnlessInterrupted(ms: number, signal: AbortSignal): Promise<void> {
  await setTimeout(ms, undefined, { signal }).catch(() => throwIfInterrupted(signal))
}

function isPipeClosed(error: unknown): boolean {
  return error instanceof Error && (error as NodeJS.ErrnoException).code === 'EPIPE'
}

export function exitCodeOf(error: unknown): number {
  if (error instanceof UsageError || error instanceof CommanderError) return EXIT_USAGE
  if (error instanceof EastGuardError && error.code === 'ABORTED') return EXIT_INTERRUPTED
  if (isPipeClosed(error)) return EXIT_PIPE_CLOSED
  return EXIT_FAILED
}

/** `where` is a message prefix, such as the line number in a script. */
export function printFailure(out: Output, error: unknown, where: string = ''): void {
  if (isPipeClosed(error)) return
  const { code, message: cause, hint: ownHint, retriable, detail: own } = explain(error)
  const context = error instanceof Error ? contexts.get(error) : undefined
  const what = `${context?.where ?? ''}${cause}`
  const hints = [ownHint, context?.advice ?? ''].filter((hint) => hint !== '')
  const detail = { ...own, ...context?.detail }
  // After Ctrl-C it does not matter which operation was aborted.
  const message = code === 'ABORTED' ? 'interrupted' : shortened(withoutLogins(withoutTokens(what)))
  if (out.json) {
    const hint = hints.join('; ')
    out.error(
      printableJson({ error: { code, message: `${where}${message}`, hint, retriable, detail } }),
    )
    return
  }
  // In any other message a line break comes from user-supplied text, and is escaped.
  const multiline = code === 'INVALID_CONFIG' || 'faults' in own || error instanceof CommanderError
  const [first = '', ...rest] = multiline ? message.split('\n') : [message]
  out.error(`${where}${first}`, code === 'ABORTED' ? undefined : code)
  for (const line of rest) out.error(line)
  for (const hint of hints) out.error(`  ${hint}`)
}

/** Messages quote their input, which may be a misplaced token. Its id is public. */
function withoutTokens(message: string): string {
  return withoutJwts(message).replace(/(egt_[0-9a-f]{16}_)[0-9a-f]+/g, '$1...')
}

const MESSAGE_LENGTH_MAX = 8000

/** Messages quote their input, which can be megabytes long. */
function shortened(message: string): string {
  if (message.length <= MESSAGE_LENGTH_MAX) return message
  return `${message.slice(0, MESSAGE_LENGTH_MAX / 2)} [...] ${message.slice(-200)}`
}

interface Explained extends ApiError {
  readonly detail: Readonly<Record<string, unknown>>
}

function explain(error: unknown): Explained {
  if (error instanceof EastGuardError) {
    const { code, message, retriable, detail } = error
    let { hint } = error
    if (detail['maybeStored'] === true) hint = MAYBE_STORED_HINT
    else if (code === 'RECORD_TOO_LARGE') hint = TOO_LARGE_HINT
    return { code, message, hint, retriable, detail }
  }
  const usage = error instanceof UsageError || error instanceof CommanderError
  const text = messageOf(error)
  return {
    code: usage ? 'USAGE' : 'FAILED',
    message: text.replace(/^error: /, ''),
    hint:
      usage && !contexts.has(error)
        ? "'help' lists the commands, 'help <command>' explains one"
        : '',
    retriable: false,
    detail: {},
  }
}
