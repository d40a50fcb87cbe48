import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { loadConfig } from '../../../../src/app/config/load.ts'
import { parseSize } from '../../../../src/base/units.ts'
import { type MemoryLimits, memoryLimits } from '../../../../src/model/memory-limits.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'

/** In MiB: memory_bytes, cache_bytes, unflushed_bytes_max and compaction_memory_bytes. */
function sized(availableMib: number, yaml: string = ''): { mib: number[]; warns: boolean } {
  const { config, warnings } = loadConfig({
    availableBytes: availableMib * MIB,
    readFile: (path) => (path === 'eastguard.yaml' ? yaml : undefined),
  })
  const { memoryBytes, cacheBytes, unflushedBytesMax, compactionMemoryBytes } = config
  return {
    mib: [memoryBytes, cacheBytes, unflushedBytesMax, compactionMemoryBytes].map((n) => n / MIB),
    warns: warnings.some((warning) => warning.includes('may be killed')),
  }
}

test('memory_bytes defaults to 2 GiB, and leaves a quarter of a smaller container free down to 512 MiB', () => {
  assert.deepEqual(
    [3072, 2048, 1024, 640].map((limit) => sized(limit).mib[0]),
    [2048, 1536, 768, 512],
  )
  assert.deepEqual(sized(65_536), { mib: [2048, 256, 128, 64], warns: false })
  assert.deepEqual(sized(512), { mib: [512, 36, 18, 9], warns: false })
  assert.equal(sized(64).warns, true)
})

test('an explicit memory_bytes sizes the other keys, and warns if it exceeds the container', () => {
  assert.deepEqual(sized(65_536, 'memory_bytes: 1GiB'), {
    mib: [1024, 109, 54.5, 27],
    warns: false,
  })
  assert.deepEqual(sized(512, 'memory_bytes: 2GiB'), { mib: [2048, 256, 128, 64], warns: true })
})

test('explicit keys keep their values in a small container, and derived ones make room', () => {
  assert.deepEqual(sized(512, 'cache_bytes: 1GiB'), { mib: [512, 1024, 18, 9], warns: true })
  assert.deepEqual(sized(512, 'cache_bytes: 16MiB').mib, [512, 16, 8, 9])
  assert.deepEqual(sized(512, 'unflushed_bytes_max: 100MiB').mib, [512, 200, 100, 9])
  assert.deepEqual(sized(512, 'compaction_memory_bytes: 64MiB').mib, [512, 36, 18, 64])
})

test('the budget table of the sizing page has the values that a broker uses', () => {
  const rows: Record<string, (limits: MemoryLimits) => number[]> = {
    'cache of': ({ cacheBytes }) => [cacheBytes],
    received: ({ pools }) => [pools.received, pools.large],
    decoded: ({ pools }) => [pools.decoded, pools.polls],
    consume: ({ pools }) => [pools.streams],
    unsent: ({ pools }) => [pools.responses],
    file: (limits) => [limits.fileReadBytes, limits.indexCacheBytes, limits.compactionBytes],
    'the index': ({ scheduleBytes }) => [scheduleBytes],
    one: (limits) => [limits.decodedRequestBytes, limits.decompressedBytes],
  }
  const page = readFileSync('docs/reference/platforms.md', 'utf8')
  const [head = [], , ...body] = (/^\| budget, in MiB.*(\n\|.*)+/m.exec(page)?.[0] ?? '')
    .split('\n')
    .map((line) => line.split('|').slice(1, -1))
  assert.equal(body.length, Object.keys(rows).length)
  for (const [start, valuesOf] of Object.entries(rows)) {
    const row = body.find(([name]) => name?.startsWith(` ${start}`)) ?? assert.fail(start)
    for (let column = 1; column < head.length; column++) {
      const memoryBytes = parseSize(head[column]?.replaceAll(' ', '') ?? '') ?? assert.fail()
      for (const bytes of valuesOf(memoryLimits(memoryBytes)))
        assert.equal(Number(row[column]), bytes / MIB, `${row[0]} at ${head[column]}`)
    }
  }
})

test('a memory_bytes that is too small, or that a larger cache exceeds, gets a warning', () => {
  const warningsOf = (flags: Record<string, string>): string =>
    loadConfig({ flags, availableBytes: 2 ** 36 }).warnings.join()
  assert.equal(warningsOf({ memory_bytes: '512MiB' }), '')
  assert.match(warningsOf({ memory_bytes: '512MB' }), /488MiB: below 512MiB/)
  assert.match(warningsOf({ memory_bytes: '512MiB', cache_bytes: '1GiB' }), /plan for 1500MiB/)
})
