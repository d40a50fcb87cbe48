// Generators for the messages about settings and upgrades.

import { CONFIG_SOURCES } from '../../../../src/model/cluster/config.ts'
import * as wire from '../../../../src/wire/native/config.ts'
import { fc } from '../../fast-check.ts'
import type { MessageCase } from './messages.ts'

const text = fc.string({ unit: 'binary', maxLength: 8 })
const numbers = fc.array(fc.nat())
const level = fc.nat(0xffff)
const optional = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined })
const entry = fc.record({
  key: text,
  value: fc.oneof(fc.maxSafeNat(), fc.constantFrom('on', 'debug')),
  source: fc.constantFrom(...CONFIG_SOURCES),
  brokers: numbers,
  changed: optional(fc.record({ user: text, atMs: fc.maxSafeNat() })),
})

export const CONFIG_MESSAGES = [
  {
    name: 'DESCRIBE_CONFIG',
    message: wire.describeConfig,
    request: fc.constant({}),
    response: fc.record({ entries: fc.array(entry), unknownBrokers: numbers }),
  },
  {
    name: 'ALTER_CONFIG',
    message: wire.alterConfig,
    request: fc.record({ changes: fc.array(fc.record({ key: text, value: optional(text) })) }),
    response: fc.constant({}),
  },
  {
    name: 'FINALIZE_UPGRADE',
    message: wire.finalizeUpgrade,
    request: fc.record({ dryRun: fc.boolean() }),
    response: fc.record({
      featureLevel: level,
      brokers: fc.array(fc.record({ nodeNumber: fc.nat(), version: text, supportedLevel: level })),
    }),
  },
] as unknown as readonly MessageCase[]
