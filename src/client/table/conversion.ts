// Converts a table's keys and values. The table keeps bytes and deserializes on each read, so a
// value that cannot be deserialized affects only its own key.

import { Buffer } from 'node:buffer'
import { types } from 'node:util'
import { EastGuardError } from '../../base/errors.ts'
import { describeFailure } from '../schema-issues.ts'
import { UNCHECKED } from '../schema-serdes.ts'
import type { Deserializer, Serializer } from '../serialization.ts'
import { invalidType, isThenable } from '../validation/arguments.ts'
import type { TableOptions } from './api.ts'

type KeySerializer<K> = Serializer<K> & { readonly [UNCHECKED]?: Serializer<K>['serialize'] }

export class TableConversion<K, V> {
  private readonly topic: string
  private readonly options: TableOptions<K, V>

  constructor(topic: string, options: TableOptions<K, V>) {
    this.topic = topic
    this.options = options
  }

  keyBytes(key: unknown): Buffer {
    const keys: KeySerializer<K> | undefined = this.options.keySerializer
    const data =
      keys === undefined ? key : (keys[UNCHECKED]?.(key as K) ?? keys.serialize(key as K))
    if (typeof data === 'string' || types.isUint8Array(data)) return Buffer.from(data)
    if (isThenable(data)) {
      data.then(undefined, () => {})
      throw invalidType(
        'the serialized key',
        data,
        "a table's keySerializer must be synchronous; serialize the key first, and pass the bytes",
      )
    }
    throw invalidType('the key', data, 'a string or bytes are needed, or a keySerializer')
  }

  key(bytes: Buffer): K {
    return this.deserialize('key', this.options.keyDeserializer, bytes, bytes)
  }

  value(bytes: Buffer, key: Buffer): V {
    return this.deserialize('value', this.options.valueDeserializer, bytes, key)
  }

  private deserialize<T>(
    what: string,
    from: Deserializer<T> | undefined,
    bytes: Buffer,
    key: Buffer,
  ): T {
    const fail = (cause: unknown): never => {
      const { topic } = this
      const message = `could not deserialize a ${what} of the table '${topic}': ${describeFailure(cause)}`
      throw new EastGuardError('DECODE_FAILED', message, {
        cause,
        detail: { topic, key: key.toString() },
        hint: 'fix the deserializer, or catch the error in it and return a substitute',
      })
    }
    try {
      const result = from === undefined ? (bytes as T) : from.deserialize(bytes)
      if (!isThenable(result)) return result
      const checked = Promise.resolve(result).catch(fail)
      // `onChange` and iteration hand over values that the application may never await.
      checked.catch(() => {})
      return checked as T
    } catch (cause) {
      return fail(cause)
    }
  }
}
