// Reads and writes the fixtures in test/compat/fixtures, which has one folder per release.

import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'

export const FIXTURES = 'test/compat/fixtures'

/** The releases, or those that have the given fixture. */
export function releases(fixture: string = ''): string[] {
  return readdirSync(FIXTURES).filter(
    (name) => /^\d/.test(name) && existsSync(join(FIXTURES, name, fixture)),
  )
}

const tempDirs: string[] = []
process.once('exit', () => {
  for (const dir of tempDirs) rmSync(dir, { recursive: true, force: true })
})

/** A new directory that is removed when the process exits. */
export function tempDir(parent: string = tmpdir()): string {
  const dir = mkdtempSync(join(parent, 'eastguard-compat-'))
  tempDirs.push(dir)
  return dir
}

export function pathsIn(dir: string): string[] {
  return readdirSync(dir, { recursive: true, encoding: 'utf8' }).sort()
}

/** The file below `dir/folder` that contains `text`, if there is one. */
export function fileWith(dir: string, folder: string, text: string): string | undefined {
  return pathsIn(join(dir, folder))
    .map((path) => join(dir, folder, path))
    .find((path) => statSync(path).isFile() && readFileSync(path).includes(text))
}

/** File contents in base64 by relative path; null marks a directory. */
type Archive = Record<string, string | null>

export function pack(dir: string): Uint8Array {
  const archive: Archive = {}
  for (const path of pathsIn(dir)) {
    const stat = statSync(join(dir, path))
    if (stat.isDirectory()) archive[path] = null
    else if (stat.isFile()) archive[path] = readFileSync(join(dir, path), 'base64')
  }
  return gzipSync(JSON.stringify(archive), { level: 9 })
}

/** Unpacks a fixture into a temporary directory and returns its path. */
export function unpack(release: string, name: string, parent?: string): string {
  const dir = tempDir(parent)
  const json = gunzipSync(readFileSync(join(FIXTURES, release, name))).toString()
  for (const [path, content] of Object.entries(JSON.parse(json) as Archive)) {
    mkdirSync(join(dir, content === null ? path : dirname(path)), { recursive: true })
    if (content !== null) writeFileSync(join(dir, path), content, 'base64')
  }
  return dir
}
