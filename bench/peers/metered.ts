// Measures what a load costs the servers and the client.

import { readFileSync } from 'node:fs'
import type { Servers } from './servers.ts'
import type { Figures, Load, LoadGenerator } from './types.ts'

export async function metered(
  servers: Servers,
  generator: Pick<LoadGenerator, 'cpuSeconds'>,
  load: () => Promise<Load>,
): Promise<Figures> {
  const read = () => ({
    seconds: performance.now() / 1000,
    server: servers.cpuSeconds,
    kernel: servers.kernelSeconds,
    client: generator.cpuSeconds,
    machine: machineBusySeconds(),
    writes: servers.writeCalls,
  })
  const before = read()
  const { records, p50Ms, p99Ms } = await load()
  const after = read()
  const used = (key: keyof typeof before): number => after[key] - before[key]
  return {
    'records/s': records / used('seconds'),
    ...(p50Ms !== undefined && { 'ms p50': p50Ms }),
    ...(p99Ms !== undefined && { 'ms p99': p99Ms }),
    'server µs/record': (used('server') * 1e6) / records,
    'of that, kernel µs/record': (used('kernel') * 1e6) / records,
    'client µs/record': (used('client') * 1e6) / records,
    'server writes/record': used('writes') / records,
    'other cores busy':
      Math.max(0, used('machine') - used('server') - used('client')) / used('seconds'),
  }
}

function machineBusySeconds(): number {
  const fields = readFileSync('/proc/stat', 'utf8').split(/\s+/, 9)
  // user, nice, system, irq, softirq and steal, in hundredths of a second
  return [1, 2, 3, 6, 7, 8].reduce((sum, i) => sum + Number(fields[i]), 0) / 100
}
