// The Log port on pino: one line per message, as JSON or as readable text.

import { type Logger, pino, stdSerializers } from 'pino'
import { escapeJson, printable } from '../../base/printable.ts'
import type { Log, LogFields, LogLevel } from '../../ports/log.ts'

export interface LogOptions {
  readonly level: LogLevel
  /** Text for people instead of JSON. */
  readonly text: boolean
  readonly write: (line: string) => void
}

export function pinoLog(options: LogOptions): Log {
  const format = options.text ? asText : asJson
  const write = (line: string): void => options.write(format(line))
  const logger = pino(
    {
      level: options.level,
      base: null,
      timestamp: () => `,"time":"${new Date().toISOString()}"`,
      formatters: { level: (label) => ({ level: label }) },
      serializers: { err: stdSerializers.err },
    },
    { write },
  )
  return wrap(logger)
}

function wrap(logger: Logger): Log {
  return {
    debug: (message, fields) => logger.debug(fields ?? {}, message),
    info: (message, fields) => logger.info(fields ?? {}, message),
    warn: (message, fields) => logger.warn(fields ?? {}, message),
    error: (message, fields) => logger.error(fields ?? {}, message),
    child: (fields: LogFields) => wrap(logger.child(fields)),
  }
}

function asJson(line: string): string {
  return `${escapeJson(line.trimEnd())}\n`
}

/** `12:04:05.123 INFO  the message  key=value`. An error is indented, so it cannot pose as a line. */
function asText(line: string): string {
  const { level, time, msg, err, ...fields } = JSON.parse(line) as Record<string, unknown>
  const pairs = Object.entries(fields).map(
    ([key, value]) => `${key}=${isBare(value) ? value : JSON.stringify(value)}`,
  )
  const error = isRecord(err) ? `\n${String(err['stack'] ?? err['message'])}` : ''
  const head = `${String(time).slice(11, 23)} ${String(level).toUpperCase().padEnd(5)} ${String(msg)}`
  return `${printable([head, ...pairs].join('  '))}${error.split('\n').map(printable).join('\n  ')}\n`
}

/** Two spaces separate the fields, so a text that has them is quoted. */
function isBare(value: unknown): value is string {
  return typeof value === 'string' && !value.includes('  ')
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null
}
