// Adapts the application's logger.

import type { LogFields, LogLevel } from '../ports/log.ts'
import type { ClientLog } from './api.ts'

const LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error']

export const LOG_NEEDED = `an object with the methods ${LEVELS.join(', ')} is needed`

export function isLog(input: unknown): boolean {
  if (typeof input !== 'object' || input === null) return false
  return LEVELS.every((name) => typeof (input as Partial<ClientLog>)[name] === 'function')
}

/** pino and bunyan take the fields before the message, and drop them otherwise. */
export function adaptedLog(log: ClientLog): ClientLog {
  const isPino = Symbol.for('pino.serializers') in log
  const isBunyan = 'addSerializers' in log && 'streams' in log
  if (!isPino && !isBunyan) return log
  const fieldsFirst = log as unknown as Record<
    LogLevel,
    (fields: LogFields, message: string) => void
  >
  const method =
    (level: LogLevel) =>
    (message: string, fields: LogFields = {}): void =>
      fieldsFirst[level](fields, message)
  return {
    debug: method('debug'),
    info: method('info'),
    warn: method('warn'),
    error: method('error'),
  }
}
