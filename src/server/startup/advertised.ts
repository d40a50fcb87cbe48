// The addresses that a broker gives to clients and other brokers.

import type { Address } from '../../ports/streams.ts'
import type { ServerSettings } from '../types.ts'

export function advertisedAddress(
  settings: ServerSettings,
  listener: keyof NonNullable<ServerSettings['advertisePorts']>,
  boundPort: number,
): Address {
  const port = settings.advertisePorts?.[listener] ?? 0
  return { host: settings.advertiseHost, port: port === 0 ? boundPort : port }
}
