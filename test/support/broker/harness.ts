// A broker with an in-memory store and metadata log, and a native listener on a free port.
// `restart` keeps only the entries and the metadata.

import { Scope } from '../../../src/base/scope.ts'
import { Broker } from '../../../src/broker/broker.ts'
import { settleRecovered } from '../../../src/broker/maintenance/recovery.ts'
import type { MetadataLog } from '../../../src/broker/metadata/types.ts'
import type { Command, ResultOf } from '../../../src/core/metadata/commands.ts'
import { apply, emptyState } from '../../../src/core/metadata/machine.ts'
import type { MetadataState } from '../../../src/core/metadata/types.ts'
import { nodeCompute } from '../../../src/io/compute/node-compute.ts'
import { systemRandom } from '../../../src/io/random/system-random.ts'
import { nodeStreams } from '../../../src/io/tcp/node-streams.ts'
import { NativeListener } from '../../../src/listeners/native/listener.ts'
import type { NativeListenerSettings } from '../../../src/listeners/native/settings.ts'
import { nodeId } from '../../../src/model/ids.ts'
import { MIB } from '../../../src/model/topic/policy.ts'
import { type SimLog } from '../../../src/sim/ports/log.ts'
import { type ManualClock, manualClock } from '../storage/ports.ts'
import { eventually } from '../virtual-time.ts'
import { CompleteMetadata } from './complete-metadata.ts'
import { MemoryStore } from './memory-store.ts'
import { baseParts, brokerOptions } from './parts.ts'
import { controlAlone } from './single-broker-coordinator.ts'

export class MemoryMetadata extends CompleteMetadata<MetadataState> implements MetadataLog {
  constructor(state: MetadataState = emptyState()) {
    super(state)
  }

  async propose<C extends Command>(command: C): Promise<ResultOf<C['kind']>> {
    await new Promise((resolve) => setImmediate(resolve))
    const { result, changed } = apply(this.state, command, this.state.appliedIndex + 1)
    for (const listener of this.listeners) listener(changed, this.state.appliedIndex)
    return result as unknown as ResultOf<C['kind']>
  }

  appliedOf(): number {
    return this.state.appliedIndex
  }

  async close(): Promise<void> {}
}

export const SETTINGS: NativeListenerSettings = {
  frameBytesMax: 4 * MIB,
  connectionsMax: 100,
  requestsInFlightMax: 1000,
  connectionBytesMax: 8 * MIB,
  answerBytesMax: MIB,
  helloTimeoutMs: 5000,
  frameTimeoutMs: 5000,
  answerTimeoutMs: 5000,
}

const STOP_MS = 200

const NODE = nodeId('ab'.repeat(16))

export interface Running {
  readonly broker: Broker
  readonly clock: ManualClock
  readonly log: SimLog
  readonly store: MemoryStore
  readonly metadata: MemoryMetadata
  readonly port: number
  /** How often the broker has asked for the size of its disk. */
  spaceCalls(): number
  restart(): Promise<Running>
  stop(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

/** Time stands until the test moves its clock. */
export async function runBroker(
  settings: Partial<NativeListenerSettings> = {},
  from: Partial<Pick<Running, 'clock' | 'store' | 'metadata'>> = {},
): Promise<Running> {
  const { clock = manualClock() } = from
  const { store = new MemoryStore(clock) } = from
  const metadata = new MemoryMetadata(from.metadata?.state)
  const base = baseParts(clock, systemRandom(), nodeCompute)
  const ownPorts = base.ports
  let spaceCalls = 0
  const parts = {
    ...base,
    store,
    metadata,
    space: async () => {
      spaceCalls++
      return { totalBytes: 1, freeBytes: 1 }
    },

    control: controlAlone({ ...ownPorts, nodeId: NODE, metadata }),
  }
  await settleRecovered(parts)
  const { metrics } = parts.ports
  const ports = { streams: nodeStreams, clock, metrics }
  const listener = new NativeListener({ ...ports, log: ownPorts.log }, { ...SETTINGS, ...settings })
  const advertised = await listener.listen({ host: '127.0.0.1', port: 0 })
  const scope = new Scope(clock)
  const broker = new Broker(scope, brokerOptions(NODE, { advertised, retentionCheckMs: 50 }), parts)
  listener.open(broker.api)
  let stopped: Promise<void> | undefined
  const stop = (): Promise<void> => {
    stopped ??= listener.stop(STOP_MS).then(() => scope.stop())
    return stopped
  }
  return {
    broker,
    clock,
    log: ownPorts.log,
    store,
    metadata,
    port: advertised.port,
    spaceCalls: () => spaceCalls,
    stop,
    restart: async () => {
      await stop()
      return await runBroker(settings, { store, metadata, clock })
    },
    [Symbol.asyncDispose]: async () => {
      let over = false
      const stopping = stop().finally(() => {
        over = true
      })
      // Of a test that failed clients may be left.
      await eventually(() => {
        clock.advance(STOP_MS)
        return over
      })
      await stopping
    },
  }
}
