import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../../src/base/scope.ts'
import { DynamicConfig } from '../../../../src/broker/metadata/dynamic-config.ts'
import type { WorkCaps } from '../../../../src/core/budget/kinds.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { simLog } from '../../../../src/sim/ports/log.ts'

test("each core takes its share of the server's rates, also after a reload and from the cluster", () => {
  let caps: WorkCaps = {}
  const stored = { scrub_bytes_per_second: '8MiB', object_store_scrub_bytes_per_second: '4MiB' }
  const config = Object.entries(stored).map(([key, value]) => ({ key, value }))
  const dynamic = new DynamicConfig(
    new Scope(new SimClock()),
    { cores: 4, repairBytesPerSecond: 64 * MIB },
    {
      metadata: { state: { cluster: { config } }, onChange: () => () => {} },
      budget: { setCaps: (given: WorkCaps) => (caps = given) },
      ports: { log: simLog() },
    } as unknown as ConstructorParameters<typeof DynamicConfig>[2],
  )
  // One broker scrubs the object store for the whole cluster.
  assert.deepEqual([caps.repair, caps.scrub, caps.object_scrub], [16 * MIB, 2 * MIB, 4 * MIB])
  assert.equal(dynamic.values.get('repair_bytes_per_second')?.value, 64 * MIB)
  dynamic.reload({ repairBytesPerSecond: 32 * MIB })
  assert.equal(caps.repair, 8 * MIB)
})
