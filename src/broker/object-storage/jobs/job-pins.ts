// A running backup or restore keeps a pin in its cluster's store, at pins/<id>. The pin tells the
// collector and the schedule what the job needs. The job rewrites it regularly, so one that stays
// unchanged belongs to a job that has ended.

import * as z from 'zod'
import { toHex } from '../../../base/bytes.ts'
import { EastGuardError } from '../../../base/errors.ts'
import type { Scope } from '../../../base/scope.ts'
import type { Timer } from '../../../ports/clock.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { listAll } from '../../../storage/remote/keys.ts'
import type { ObjectReader } from '../../../storage/remote/remote-segment.ts'
import type { BrokerPorts } from '../../common/options.ts'
import { JSON_NODE_ID, JSON_TOPIC_ID } from '../../rpc/json.ts'
import { isUnreadable, removeAll } from '../format/catalog.ts'
import { encodeObject, findObjectAt, jsonObject } from '../format/manifest.ts'
import type { WriterTimings } from '../timings.ts'
import { writerTimings } from '../timings.ts'
import type { Job } from './job.ts'

export const PINS_DIR = 'pins/'
const ID_BYTES = 8

const FIELDS = z.object({
  kind: z.enum(['backup', 'restore']),
  broker: JSON_NODE_ID,
  token: z.string(),
  /** The backup that the job takes or reads. */
  backupId: z.string(),
  /** The new ids of the topics that a restore is copying. */
  topicIds: z.array(JSON_TOPIC_ID).readonly(),
  /** It grows with every write, so that the collector sees that the job is alive. */
  version: z.int(),
})
const PIN = jsonObject('pin', FIELDS)
export type Pin = z.infer<typeof FIELDS>

/** Returns the pins by object key. Rejects with DAMAGED if one cannot be read. */
export async function readPins(store: ObjectReader): Promise<ReadonlyMap<string, Pin>> {
  const pins = new Map<string, Pin>()
  for await (const { key } of listAll(store, PINS_DIR)) {
    const pin = await findObjectAt(store, key, PIN)
    if (pin !== undefined) pins.set(key, pin)
  }
  return pins
}

/** Returns the pins of all attempts at a job, or none if a pin is damaged, which the collector reports. */
export async function pinsOfToken(
  store: ObjectReader,
  kind: Pin['kind'],
  token: string,
): Promise<ReadonlyMap<string, Pin>> {
  try {
    const pins = [...(await readPins(store))]
    return new Map(pins.filter(([, pin]) => pin.kind === kind && pin.token === token))
  } catch (error) {
    if (!isUnreadable(error)) throw error
    return new Map()
  }
}

export class JobPin {
  readonly key: string
  private readonly scope: Scope
  private readonly store: ObjectStore
  private readonly job: Job
  private readonly timings: WriterTimings
  private pin: Pin
  private timer: Timer | undefined
  private writing: Promise<void> = Promise.resolve()
  private validUntilMs = Infinity

  constructor(
    deps: { readonly ports: BrokerPorts; readonly abandonedMs: number },
    store: ObjectStore,
    job: Job,
    kind: Pin['kind'],
  ) {
    this.key = PINS_DIR + toHex(deps.ports.random.bytes(ID_BYTES))
    this.scope = job.scope.child()
    this.store = store
    this.job = job
    this.timings = writerTimings(deps.abandonedMs)
    this.pin = { kind, ...job.ref, backupId: job.backupId, topicIds: [], version: 0 }
  }

  /** Resolves once the store has the pin. It is then renewed until `stop`. */
  write(topicIds: Pin['topicIds'] = this.pin.topicIds): Promise<void> {
    this.pin = { ...this.pin, backupId: this.job.backupId, topicIds }
    const put = (): Promise<void> => this.put()
    this.writing = this.writing.then(put, put)
    return this.writing
  }

  /**
   * Throws if the pin was not renewed in time, so that the collector may remove it. Call it just
   * before relying on the pinned objects.
   */
  check(): void {
    if (this.scope.clock.monotonic() <= this.validUntilMs) return
    throw new EastGuardError(
      'TIMEOUT',
      'the backup or restore could not write to the object store for so long that objects it needs may have been deleted',
      {
        retriable: false,
        hint: 'check that the brokers can reach the object store, and start the job again',
      },
    )
  }

  /** Leaves the pin in the store, for a job that may be resumed. */
  async stop(): Promise<void> {
    await this.scope.stop()
    await this.writing.catch(() => {})
  }

  /** If the removal fails, the collector removes the pin later. */
  async remove(): Promise<void> {
    await this.stop()
    await this.store.remove([this.key]).catch(() => {})
  }

  /** Also removes the pins that attempts with the same token have left on brokers that were lost. */
  async removeWithEarlier(): Promise<void> {
    await this.remove()
    await pinsOfToken(this.store, this.pin.kind, this.pin.token)
      .then((pins) => removeAll(this.store, [...pins.keys()]))
      .catch(() => {})
  }

  private async put(): Promise<void> {
    const { clock } = this.scope
    this.job.throwIfInterrupted()
    if (this.scope.stopped) return
    // The next renewal counts from the start of this write, as the validity of the pin does.
    this.timer?.cancel()
    this.timer = this.scope.after(this.timings.pinRenewMs, () => void this.write().catch(() => {}))
    const startMs = clock.monotonic()
    this.pin = { ...this.pin, version: this.pin.version + 1 }
    await this.job.writer(this.store).put(this.key, encodeObject(PIN, this.pin))
    this.check()
    this.validUntilMs = startMs + this.timings.trustMs
  }
}
