// In-memory log for tests.

import type { Log, LogFields, LogLevel } from '../../ports/log.ts'

export interface LogLine {
  readonly level: LogLevel
  readonly message: string
  readonly fields: LogFields
}

export interface SimLog extends Log {
  readonly lines: readonly LogLine[]
}

/** If a callback is given, lines are passed to it instead of being stored. */
export function simLog(notify?: (line: LogLine) => void): SimLog {
  const lines: LogLine[] = []
  return { ...logInto(notify ?? ((line) => lines.push(line)), {}), lines }
}

function logInto(keep: (line: LogLine) => void, bound: LogFields): Log {
  const at =
    (level: LogLevel) =>
    (message: string, fields?: LogFields): void => {
      keep({ level, message, fields: { ...bound, ...fields } })
    }
  return {
    debug: at('debug'),
    info: at('info'),
    warn: at('warn'),
    error: at('error'),
    child: (fields) => logInto(keep, { ...bound, ...fields }),
  }
}
