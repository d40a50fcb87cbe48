// Records and bytes that clients produce and consume through this broker, by topic.

import { isSystemTopic } from '../../model/topic/name.ts'

/** Topics, and groups, that get their own series. The rest share the label OTHER. */
export const NAMED_SERIES_MAX = 500
/** Not a valid topic or group name. */
export const OTHER = ''

export interface Traffic {
  producedRecords: number
  producedBytes: number
  consumedRecords: number
  consumedBytes: number
}

function noTraffic(): Traffic {
  return { producedRecords: 0, producedBytes: 0, consumedRecords: 0, consumedBytes: 0 }
}

export interface MeteredTopic {
  readonly topic: { readonly name: string }
  readonly deleted: boolean
  readonly isEvicted?: boolean
}

export class TrafficMeter {
  readonly total: Traffic = noTraffic()
  private readonly named = new Map<MeteredTopic, Traffic>()
  private other: Traffic | undefined

  onProduced(topic: MeteredTopic, records: number, bytes: number): void {
    const traffic = this.of(topic)
    traffic.producedRecords += records
    traffic.producedBytes += bytes
    this.total.producedRecords += records
    this.total.producedBytes += bytes
  }

  onConsumed(topic: MeteredTopic, records: number, bytes: number): void {
    if (isSystemTopic(topic.topic.name)) return
    const traffic = this.of(topic)
    traffic.consumedRecords += records
    traffic.consumedBytes += bytes
    this.total.consumedRecords += records
    this.total.consumedBytes += bytes
  }

  byTopic(): readonly (readonly [string, Traffic])[] {
    this.forgetDeleted()
    const named = Array.from(this.named, ([{ topic }, traffic]) => [topic.name, traffic] as const)
    return this.other === undefined ? named : [...named, [OTHER, this.other]]
  }

  forgetDeleted(): void {
    for (const topic of this.named.keys())
      if (topic.deleted || topic.isEvicted === true) this.named.delete(topic)
  }

  private of(topic: MeteredTopic): Traffic {
    const known = this.named.get(topic)
    if (known !== undefined) return known
    if (this.named.size >= NAMED_SERIES_MAX) return (this.other ??= noTraffic())
    const traffic = noTraffic()
    this.named.set(topic, traffic)
    return traffic
  }
}
