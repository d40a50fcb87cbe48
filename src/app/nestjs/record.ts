import { optionalObject } from '../../client/validation/arguments.ts'
import { checkNames } from '../../client/validation/names.ts'
import type { EastGuardRecordOptions } from './api.ts'

const OPTIONS = ['key', 'headers', 'deduplicationId', 'partition', 'timestamp']

/** The data of `emit` or `send`, with a key, headers or a deduplication id. */
export class EastGuardRecord<Value = unknown> {
  readonly value: Value
  readonly options: EastGuardRecordOptions

  /** Throws INVALID_ARGUMENT. */
  constructor(value: Value, options: EastGuardRecordOptions = {}) {
    const given = optionalObject('the options argument of EastGuardRecord', options)
    checkNames('EastGuardRecord', given, OPTIONS)
    const headers = optionalObject('headers', given['headers'])
    this.value = value
    this.options = { ...given, headers } as EastGuardRecordOptions
  }
}
