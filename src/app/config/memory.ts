// The defaults that follow from memory_bytes.

import { DEFAULT_MEMORY_BYTES, memoryLimits } from '../../model/memory-limits.ts'
import { type ConfigValue, keySpec, type ResolvedConfig } from './key.ts'

/** The least for which docs/reference/platforms.md promises that requests stay within it. */
export const SUFFICIENT_BYTES: number = 512 * 1024 * 1024
/** A smaller broker spends CPU to keep less garbage. */
export const SMALL_BELOW_BYTES: number = 768 * 1024 * 1024
/** The default of memory_bytes grows by this for each core beyond two. */
const CORE_DEFAULT_BYTES = 1024 * 1024 * 1024

/** The keys that are totals over all cores. */
const TOTALS = ['memoryBytes', 'cacheBytes', 'unflushedBytesMax', 'compactionMemoryBytes'] as const

type MemoryConfig = Pick<ResolvedConfig, (typeof TOTALS)[number]>

/**
 * How much of the available memory the defaults plan for. A quarter stays free for what memory_bytes
 * does not limit, such as stored state, as far as each core still gets SUFFICIENT_BYTES.
 */
export function plannableBytes(availableBytes: number, cores: number): number {
  const sufficientBytes = Math.min(availableBytes, cores * SUFFICIENT_BYTES)
  return Math.max(Math.floor(0.75 * availableBytes), sufficientBytes)
}

/** One core's share of the totals that are set. */
export function memoryShare(totals: Partial<MemoryConfig>, cores: number): Partial<MemoryConfig> {
  return mapTotals(totals, (bytes) => Math.floor(bytes / cores))
}

function mapTotals(
  totals: Partial<MemoryConfig>,
  change: (bytes: number) => number,
): Partial<MemoryConfig> {
  return Object.fromEntries(
    TOTALS.flatMap((key) => (totals[key] === undefined ? [] : [[key, change(totals[key])]])),
  )
}

/** `values` with the totals that are not set. */
export function deriveMemory(
  values: Readonly<Record<string, ConfigValue>>,
  cores: number,
  availableBytes: number,
): Record<string, ConfigValue> {
  const { least = 0 } = keySpec('memory_bytes')
  const usualBytes = Math.max(DEFAULT_MEMORY_BYTES, cores * CORE_DEFAULT_BYTES)
  const memoryBytes = Math.max(least, Math.min(usualBytes, plannableBytes(availableBytes, cores)))
  const given = { memoryBytes, ...values }
  const share = deriveForCore({ ...given, ...memoryShare(given, cores) } as GivenMemory)
  return { ...mapTotals(share, (bytes) => bytes * cores), ...given }
}

type GivenMemory = Partial<MemoryConfig> & Pick<ResolvedConfig, 'memoryBytes' | 'blockBytes'>

/** A derived value makes room for the explicit ones that would be valid with 2 GiB. */
function deriveForCore(given: GivenMemory): MemoryConfig {
  const { memoryBytes } = given
  const limits = memoryLimits(memoryBytes)
  const needed = given.unflushedBytesMax ?? given.blockBytes
  const usualBytes = Math.max(limits.cacheBytes, memoryLimits(DEFAULT_MEMORY_BYTES).cacheBytes)
  const cacheBytes =
    given.cacheBytes ??
    (needed < limits.cacheBytes ? limits.cacheBytes : Math.min(2 * needed, usualBytes))
  const half = limits.cacheBytes / 2
  const unflushedBytes = half < cacheBytes ? half : Math.floor(cacheBytes / 2)
  const { most = Infinity } = keySpec('compaction_memory_bytes')
  return {
    memoryBytes,
    cacheBytes,
    unflushedBytesMax:
      given.unflushedBytesMax ??
      Math.max(unflushedBytes, Math.min(given.blockBytes, usualBytes / 2)),
    compactionMemoryBytes: given.compactionMemoryBytes ?? Math.min(limits.compactionBytes, most),
  }
}

/** For one core's share, which may be less than the key allows. */
export function memoryFaults({ memoryBytes }: ResolvedConfig): string[] {
  const { least = 0 } = keySpec('memory_bytes')
  if (memoryBytes >= least) return []
  return [`memory_bytes is ${memoryBytes}: at least ${least} is needed`]
}

export function memoryWarnings(config: ResolvedConfig, availableBytes: number): string[] {
  const mib = (bytes: number): string => `${Math.floor(bytes / 2 ** 20)}MiB`
  const { cacheBytes, compactionBytes } = memoryLimits(config.memoryBytes)
  const extraBytes =
    Math.max(0, config.cacheBytes - cacheBytes) +
    Math.max(0, config.compactionMemoryBytes - compactionBytes)
  const neededBytes = config.memoryBytes + extraBytes
  const warnings: string[] = []
  const keys =
    extraBytes > 0
      ? 'memory_bytes and the larger cache_bytes or compaction_memory_bytes plan'
      : 'memory_bytes plans'
  if (neededBytes > availableBytes) {
    warnings.push(
      `${keys} for ${mib(neededBytes)}, but the container or machine has ${mib(availableBytes)}: the broker may be killed under load. Plan for less, or give it more memory.`,
    )
  } else if (extraBytes > 0 && config.memoryBytes !== DEFAULT_MEMORY_BYTES) {
    warnings.push(`${keys} for ${mib(neededBytes)}, which is more than memory_bytes alone.`)
  }
  if (config.memoryBytes < SUFFICIENT_BYTES) {
    warnings.push(
      `memory_bytes is ${mib(config.memoryBytes)}: below ${mib(SUFFICIENT_BYTES)}, heavy requests can take the broker past it.`,
    )
  }
  return warnings
}
