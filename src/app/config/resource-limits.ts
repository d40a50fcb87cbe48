// The CPUs and memory that this process may use. Node 20 ignores the CPU quota by which containers
// and systemd limit it. Node's `constrainedMemory` ignores parent cgroups, and counts soft limits.

import { readFileSync } from 'node:fs'
import { availableParallelism, totalmem } from 'node:os'

const CGROUPS = '/sys/fs/cgroup'

type Read = (path: string) => string

export function availableCpus(): number {
  return Math.min(availableParallelism(), cpuQuota(readOrEmpty))
}

export function availableMemory(): number {
  return Math.min(totalmem(), memoryLimit(readOrEmpty))
}

/** The lowest quota of the process's cgroup and its parents, in CPUs. Infinity without one. */
export function cpuQuota(read: Read): number {
  return lowestLimit(read, 'cpu', (dir, version) => {
    const [quota, period] =
      version === 2
        ? read(`${dir}/cpu.max`).split(' ')
        : ['quota', 'period'].map((part) => read(`${dir}/cpu.cfs_${part}_us`))
    return Number(quota) / Number(period)
  })
}

/**
 * The lowest hard limit of the process's cgroup and its parents, in bytes. `memory.high` counts,
 * because the kernel stalls a process above it. In version 1, `memory.stat` also covers the parents
 * that a container cannot see.
 */
export function memoryLimit(read: Read): number {
  return lowestLimit(read, 'memory', (dir, version) =>
    (version === 2
      ? [read(`${dir}/memory.max`), read(`${dir}/memory.high`)]
      : [
          read(`${dir}/memory.limit_in_bytes`),
          /^hierarchical_memory_limit (\d+)/m.exec(read(`${dir}/memory.stat`))?.[1],
        ]
    ).map(Number),
  )
}

function lowestLimit(
  read: Read,
  controller: string,
  limitsIn: (dir: string, version: 1 | 2) => number | number[],
): number {
  const limits = read('/proc/self/cgroup')
    .split('\n')
    .flatMap((line) => {
      const [, controllers, path = ''] = /^\d+:([^:]*):(.*)$/.exec(line) ?? []
      if (controllers === '')
        return withParents(path).flatMap((dir) => limitsIn(`${CGROUPS}${dir}`, 2))
      if (controllers?.split(',').includes(controller) !== true) return []
      return withParents(path).flatMap((dir) => limitsIn(`${CGROUPS}/${controller}${dir}`, 1))
    })
  // No limit reads as 'max', -1 or a huge number.
  return Math.min(...limits.filter((limit) => limit > 0))
}

/** A container may see its own cgroup as the root, whatever the path says. */
function withParents(path: string): string[] {
  const parts = path.replace(/\/$/, '').split('/')
  return parts.map((_, i) => parts.slice(0, i + 1).join('/'))
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}
