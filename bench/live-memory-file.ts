import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** The file in which a process reports its live memory. */
export function liveMemoryFile(pid: number): string {
  return join(tmpdir(), `eastguard-bench-live-${pid}`)
}
