// A pipeline's commit metadata pins the partition count of its output topic: "output <topic id> <count>".
// With another count, a repeated output would go to a partition that has not seen it.

import { type TopicId, topicId } from '../ids.ts'

const PIN = /^output ([0-9a-f]{32}) (0|[1-9]\d*)$/

export interface OutputPin {
  readonly topicId: TopicId
  /** 0 if the pipeline's next start sets the count. Released SDKs read that as no pin. */
  readonly partitions: number
}

export function encodePin(pin: OutputPin): string {
  return `output ${pin.topicId} ${pin.partitions}`
}

/** Undefined for any other commit metadata. */
export function pinOf(metadata: string): OutputPin | undefined {
  const [, id, count] = PIN.exec(metadata) ?? []
  return id === undefined ? undefined : { topicId: topicId(id), partitions: Number(count) }
}
