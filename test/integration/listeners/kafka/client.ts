// A minimal Kafka client, and brokers with Kafka listeners, in virtual time.

import assert from 'node:assert/strict'
import { prng } from '../../../../src/base/prng.ts'
import { EastGuardClient } from '../../../../src/client/client.ts'
import { FrameReader } from '../../../../src/model/frame-reader.ts'
import type { Address, Connection } from '../../../../src/ports/streams.ts'
import { startServer } from '../../../../src/server/server.ts'
import type { RunningBroker, ServerSettings } from '../../../../src/server/types.ts'
import type { SimDisk } from '../../../../src/sim/ports/disk.ts'
import { SimObjectStore } from '../../../../src/sim/ports/object-store.ts'
import type { SimProcess } from '../../../../src/sim/process.ts'
import { brokerHost, brokerSettings, membershipOf, SIZES } from '../../../../src/sim/settings.ts'
import { decodeResponse, requestFrame } from '../../../../src/sim/workloads/kafka-client.ts'
import { simWorld, type World } from '../../../../src/sim/world.ts'
import { API_VERSIONS } from '../../../../src/wire/kafka/messages/api-versions.ts'
import type { ApiSchema, Decoded, Encodable } from '../../../../src/wire/kafka/schema.ts'
import { driven } from '../../../support/virtual-time.ts'

const DEADLINE_MS = 300_000
const FULL_FREE_BYTES = 100 * 2 ** 20
/** Settings under which `setDiskFull` has an effect. */
export const WITH_RESERVE: Partial<ServerSettings> = { reserveBytes: 2 * FULL_FREE_BYTES }
const KAFKA = { port: 9092, advertisePort: 0, requestBytesMax: 2 ** 22, autoCreateTopics: true }

export class RawClient {
  readonly socket: Connection
  readonly closed: Promise<undefined>
  /** Whether the broker has closed its end. */
  isEnded = false
  private readonly waiting: ((frame: Uint8Array) => void)[] = []
  private nextId = 1

  constructor(socket: Connection) {
    this.socket = socket
    const reader = new FrameReader(2 ** 26)
    this.closed = new Promise((resolve) => {
      socket.handle({
        onData: (chunk) => reader.push(chunk, (frame) => this.waiting.shift()?.(frame)),
        onEnd: () => {
          this.isEnded = true
          socket.end()
        },
        onClose: () => resolve(undefined),
      })
    })
  }

  /** Resolves with the response frame, or undefined if the broker closes the connection. */
  exchange(frame: Uint8Array): Promise<Uint8Array | undefined> {
    this.socket.write([frame])
    return Promise.race([
      new Promise<Uint8Array>((resolve) => this.waiting.push(resolve)),
      this.closed,
    ])
  }

  /** A client that does not name itself is treated as kafkajs is. */
  async identifyAs(clientSoftwareName: string): Promise<this> {
    await this.call(API_VERSIONS, { clientSoftwareName, clientSoftwareVersion: '1' })
    return this
  }

  async call<A extends ApiSchema>(
    api: A,
    body: Encodable<A['request']>,
    version: number = api.versions[1],
  ): Promise<Decoded<A['response']>> {
    const id = this.nextId++
    const frame = await this.exchange(requestFrame(api, version, body, id))
    assert.ok(frame, `the broker closed the connection on ${api.name}`)
    const { correlationId, response } = decodeResponse(api, version, frame)
    assert.equal(correlationId, id, 'responses are in request order')
    return response
  }
}

export interface KafkaCluster {
  readonly world: World
  readonly brokers: readonly RunningBroker[]
  readonly native: EastGuardClient
  /** The messages that the brokers have logged at that level. */
  readonly warnings: readonly string[]
  /** Leaves the broker less free space than its reserve, or all that it needs. */
  readonly setDiskFull: (host: string, isFull: boolean) => void
  readonly kill: (host: string) => void
  /** Connects to the first broker by default. */
  readonly connect: (address?: Address) => Promise<RawClient>
  readonly sleep: (ms: number) => Promise<void>
}

/** Each broker's rack is its host name. Fails if a Kafka request causes an internal error. */
export function withKafkaCluster(
  body: (cluster: KafkaCluster) => Promise<void>,
  seed: number = 1,
  settings: Partial<ServerSettings> = {},
  brokerCount: number = 3,
): Promise<void> {
  const world = simWorld(seed)
  const sleep = (ms: number): Promise<void> =>
    new Promise((resolve) => world.clock.after(ms, resolve))
  const problems: string[] = []
  const warnings: string[] = []
  const disks = new Map<string, SimDisk>()
  const processes = new Map<string, SimProcess>()
  const kill = (host: string): void => (processes.get(host) ?? assert.fail(host)).kill()
  const store = new SimObjectStore(world.clock, prng(seed))
  const setDiskFull = (host: string, isFull: boolean): void => {
    const disk = disks.get(host) ?? assert.fail(`there is no broker ${host}`)
    disk.capacityBytes = isFull ? disk.usedBytes() + FULL_FREE_BYTES : Number.POSITIVE_INFINITY
  }
  const start = (host: string): Promise<RunningBroker> => {
    const ownDisk = world.disk()
    disks.set(host, ownDisk)
    const process = world.process(host, ownDisk, ({ level, message }) => {
      if (level === 'warn') warnings.push(message)
      if (message.startsWith('a Kafka request failed')) problems.push(message)
    })
    processes.set(host, process)
    const { ports, disk } = process
    return startServer({
      ports: { ...ports, disk, openObjectStore: async () => store.connect() },
      settings: {
        ...brokerSettings(host, SIZES),
        metadataShards: 2,
        membership: { ...membershipOf([0], 60_000), rackLabel: host },
        kafka: { ...KAFKA, advertiseHost: host },
        ...settings,
      },
      version: '0.0.0',
      hooks: { onFatal: (error) => problems.push(error.message) },
    })
  }
  const run = async (): Promise<void> => {
    const brokers = await Promise.all(
      Array.from({ length: brokerCount }, (_, index) => start(brokerHost(index))),
    )
    await sleep(8000)
    const { ports } = world.process('client')
    const seeds = brokers.map(({ client }) => `${client.host}:${client.port}`)
    const connect = async (
      { host, port }: Address = { host: brokerHost(0), port: KAFKA.port },
    ): Promise<RawClient> =>
      new RawClient(await ports.streams.connect({ host, port }, { timeoutMs: 1000 }))
    const native = new EastGuardClient({ seeds }, ports)
    await body({ world, brokers, native, warnings, setDiskFull, kill, connect, sleep })
    assert.deepEqual(problems, [])
  }
  return driven(world.clock, () =>
    Promise.race([
      run(),
      sleep(DEADLINE_MS).then(() => assert.fail('the virtual deadline passed')),
    ]),
  )
}
