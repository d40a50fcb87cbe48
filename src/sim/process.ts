// A simulated process and its ports. Once it is killed, its timers, connections and disk calls
// never complete. JavaScript cannot be interrupted mid-turn, but the rest of the turn has no
// effect.
//
// While it is paused (SIGSTOP), events queue up and time passes. Its kernel still accepts
// connections and acknowledges bytes until the receive window fills. If only its event loop is
// blocked, it also answers pings.

import { assert } from '../base/assert.ts'
import { prng } from '../base/prng.ts'
import type { BrokerPorts } from '../broker/common/options.ts'
import type { Clock } from '../ports/clock.ts'
import type { Compute } from '../ports/compute.ts'
import type { Datagrams } from '../ports/datagrams.ts'
import type { Disk } from '../ports/disk.ts'
import type { Http } from '../ports/http.ts'
import type { Metrics } from '../ports/metrics.ts'
import type { Random } from '../ports/random.ts'
import type { Secrets } from '../ports/secrets.ts'
import type { Streams } from '../ports/streams.ts'
import type { ServerPorts } from '../server/types.ts'
import type { SimClock } from './ports/clock.ts'
import { simCompute } from './ports/compute.ts'
import type { Crash, SimDisk } from './ports/disk.ts'
import { Gate, type Stall } from './ports/gate.ts'
import { type LogLine, type SimLog, simLog } from './ports/log.ts'
import { type MachineClock, ownClock } from './ports/machine-clock.ts'
import { simMetrics } from './ports/metrics.ts'
import type { SimNetwork } from './ports/network.ts'
import { simRandom } from './ports/random.ts'
import { simSecrets } from './ports/secrets.ts'
import { simCompactionWorker, simDigestWorker } from './ports/worker.ts'

export interface ProcessPorts {
  readonly clock: Clock
  readonly random: Random
  readonly streams: Streams
  readonly datagrams: Datagrams
  readonly http: Http
  readonly compute: Compute
  readonly compactionWorker: BrokerPorts['compactionWorker']
  readonly digestWorker: ServerPorts['digestWorker']
  readonly secrets: Secrets
  readonly log: SimLog
  readonly metrics: Metrics
}

interface Place {
  readonly host: string
  readonly clock: SimClock
  readonly machineClock: MachineClock
  readonly network: SimNetwork
  readonly disk: SimDisk | undefined
  readonly seed: number
  readonly onLog: ((line: LogLine) => void) | undefined
}

export class SimProcess {
  readonly ports: ProcessPorts
  private readonly place: Place
  private readonly gate: Gate
  private readonly mounted: Disk | undefined
  alive = true

  constructor(place: Place) {
    const { host, clock, network, disk, seed } = place
    this.place = place
    const gate = new Gate(clock)
    this.gate = gate
    this.mounted = disk?.mount()
    if (disk !== undefined) disk.answer = (run) => gate.pass(run)
    network.powerOn(host)
    const processClock = ownClock(clock, place.machineClock, gate)
    this.ports = {
      clock: processClock,
      random: simRandom(prng(seed)),
      streams: network.streams(host, gate),
      datagrams: network.datagrams(host, gate),
      http: network.http(host, gate),
      compute: simCompute,
      compactionWorker: simCompactionWorker(processClock),
      digestWorker: simDigestWorker(processClock),
      secrets: simSecrets,
      log: simLog(place.onLog),
      metrics: simMetrics(),
    }
  }

  get disk(): Disk {
    assert(this.mounted !== undefined, `the process on ${this.place.host} has a disk`)
    return this.mounted
  }

  get paused(): boolean {
    return this.gate.held
  }

  /** Suspends the process, like SIGSTOP, or only its event loop. */
  pause(stall: Stall = 'process'): void {
    this.gate.hold(stall)
  }

  /** Delivers the queued events in order, optionally timers first. */
  resume(options: { readonly timersFirst?: boolean } = {}): void {
    this.gate.release(options)
  }

  /** `crash` determines which unsynced writes survive. By default all do. */
  kill(crash: Crash = { keepUnsynced: true }): void {
    if (this.end(crash)) this.place.network.kill(this.place.host)
  }

  /** Cuts the power. The host stays silent until a new process starts on it. */
  powerOff(crash: Crash): void {
    if (this.end(crash)) this.place.network.powerOff(this.place.host)
  }

  private end(crash: Crash): boolean {
    if (!this.alive) return false
    this.alive = false
    this.gate.close()
    const { disk } = this.place
    disk?.crash(crash)
    // Detach the disk from this process's gate.
    if (disk !== undefined) disk.answer = (run) => run()
    return true
  }
}
