// Generates responses of DESCRIBE_MARGIN.

import { type Margin, RISK_KINDS } from '../../../../src/model/cluster/margin.ts'
import { fc } from '../../fast-check.ts'

export const margin: fc.Arbitrary<Margin> = fc.record({
  brokers: fc.nat(),
  zones: fc.nat(),
  survivesZone: fc.boolean(),
  isReduced: fc.boolean(),
  reason: fc.string(),
  voters: fc.nat(),
  movingShards: fc.nat(),
  keptVotes: fc.nat(),
  afterDrains: fc.record({
    brokers: fc.nat(),
    zones: fc.nat(),
    survivesZone: fc.boolean(),
    works: fc.boolean(),
  }),
  risks: fc.array(fc.record({ kind: fc.constantFrom(...RISK_KINDS), message: fc.string() })),
})
