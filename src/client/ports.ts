// The client's IO dependencies, supplied by app/client.ts or by the simulator.

import type { Hashes } from '../base/hashes.ts'
import type { Clock, TimeShifts } from '../ports/clock.ts'
import type { Compute } from '../ports/compute.ts'
import type { Random } from '../ports/random.ts'
import type { Streams } from '../ports/streams.ts'
import type { ClientLog } from './api.ts'

export interface ClientPorts {
  readonly streams: Streams
  readonly clock: Clock
  /** Its timers do not keep the process alive. Default: `clock`. */
  readonly backgroundClock?: Clock
  /** Absent: no test can move the time of retry waits. */
  readonly timeShifts?: TimeShifts
  /** The same object for all clients of a process. Default: `clock`. */
  readonly process?: object
  readonly random: Random
  readonly compute: Compute
  /** Needed to log in and to set passwords. */
  readonly hashes?: Hashes
  readonly log: ClientLog
}
