import type { ClientLog } from '../../../src/client/api.ts'

/** A client log that collects its warnings. */
export function warningLog(): { log: ClientLog; warnings: string[] } {
  const warnings: string[] = []
  const ignore = (): void => {}
  const warn = (message: string): void => void warnings.push(message)
  return { log: { debug: ignore, info: ignore, warn, error: warn }, warnings }
}
