// Live memory of a process: heap and buffers after garbage collection. Unlike resident memory, it
// excludes free space that V8 retains. Start the process with these flags; a signal takes a sample.

import { existsSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'
import { within } from '../test/support/time.ts'
import { liveMemoryFile } from './live-memory-file.ts'

const ANSWER_MS = 10_000

export const LIVE_MEMORY_FLAGS: readonly string[] = [
  '--expose-gc',
  '--import',
  new URL('./live-memory-preload.js', import.meta.url).href,
]

export async function liveBytes(pid: number | undefined): Promise<number> {
  if (pid === undefined) throw new Error('the process has not been started')
  const file = liveMemoryFile(pid)
  process.kill(pid, 'SIGUSR2')
  await within(ANSWER_MS, `process ${pid} reports its live memory`, () => existsSync(file))
  const bytes = Number(await readFile(file, 'utf8'))
  await rm(file)
  return bytes
}
