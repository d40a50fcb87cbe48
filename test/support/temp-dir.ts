import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const made: string[] = []

process.once('exit', () => {
  for (const dir of made) rmSync(dir, { recursive: true, force: true, maxRetries: 3 })
})

/** A new directory, which is removed when the process exits. */
export function tempDir(name: string): string {
  const dir = mkdtempSync(join(tmpdir(), `eastguard-${name}-`))
  made.push(dir)
  return dir
}

/** A path of exactly `bytes` below `dir`, whose names all fit a file system. */
export function deepPath(dir: string, bytes: number): string {
  const rest = bytes - Buffer.byteLength(dir) - 2
  return `${dir}/${`${'d'.repeat(199)}/`.repeat(Math.floor(rest / 200))}${'e'.repeat(1 + (rest % 200))}`
}
