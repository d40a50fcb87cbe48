// The public EastGuard class: the SDK wired to Node's sockets, clock and compression.

import { hostname } from 'node:os'
import type { ClientOptions } from '../client/api.ts'
import { EastGuardClient } from '../client/client.ts'
import { optionalObject } from '../client/validation/arguments.ts'
import { systemClock } from '../io/clock/system-clock.ts'
import { timeShifts } from '../io/clock/time-shifts.ts'
import { nodeCompute } from '../io/compute/node-compute.ts'
import { pinoLog } from '../io/log/pino-log.ts'
import { streamWriter } from '../io/log/stream-writer.ts'
import { systemRandom } from '../io/random/system-random.ts'
import { nodeHashes } from '../io/secrets/node-hashes.ts'
import type { Log } from '../ports/log.ts'
import { clientStreams } from './client-tls.ts'

/** A client of one cluster. Connects on first use. Release it with `close()` or `await using`. */
export class EastGuard extends EastGuardClient {
  constructor(options: ClientOptions = {}) {
    const given = optionalObject('the options argument of a client', options)
    super(
      { hostLabel: hostname(), ...given },
      {
        streams: clientStreams(given['tls']),
        clock: systemClock({ keepAlive: true }),
        backgroundClock: systemClock(),
        timeShifts,
        process,
        random: systemRandom(),
        compute: nodeCompute,
        hashes: nodeHashes,
        log: standardErrorLog(),
      },
    )
  }
}

function standardErrorLog(): Log {
  return pinoLog({
    level: 'warn',
    text: process.stderr.isTTY,
    write: streamWriter(process.stderr),
  })
}
