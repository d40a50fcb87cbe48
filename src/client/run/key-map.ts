// A map by the order key of a task. Nested maps spare each record a joined string and its hash.

import { ChurnMap } from '../../base/collections/churn-map.ts'
import { getOrAdd } from '../../base/collections/maps.ts'

/** Tasks with the same key run one at a time, in order. */
export interface TaskKey {
  readonly topic: string
  readonly partition: number
  readonly keyId: number
}

export class KeyMap<T> {
  size = 0
  private readonly topics = new Map<string, (ChurnMap<number, T> | undefined)[]>()

  /** Returns the value that it replaces. */
  replace({ topic, partition, keyId }: TaskKey, value: T): T | undefined {
    const partitions = getOrAdd(this.topics, topic, Array<undefined>)
    const keys = (partitions[partition] ??= new ChurnMap<number, T>())
    const previous = keys.get(keyId)
    keys.set(keyId, value)
    if (previous === undefined) this.size++
    return previous
  }

  delete({ topic, partition, keyId }: TaskKey): void {
    if (this.topics.get(topic)?.[partition]?.delete(keyId) === true) this.size--
  }
}
