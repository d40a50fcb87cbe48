#!/usr/bin/env node

// Starts `eg-cli` with Node's compile cache, because compiling takes much of a short command's time.
// Node's default folder is in /tmp, where another user could plant code. So could the owner of
// the home that `sudo -E` passes on.

import { statSync } from 'node:fs'
import module from 'node:module'
import { isAbsolute, join } from 'node:path'

const WRITABLE_BY_ALL = 0o002

function isOwn(dir: string): boolean {
  try {
    const { uid, mode } = statSync(dir)
    return isAbsolute(dir) && uid === process.getuid?.() && (mode & WRITABLE_BY_ALL) === 0
  } catch {
    return false
  }
}

const { XDG_CACHE_HOME, HOME = '' } = process.env
const caches = XDG_CACHE_HOME || join(HOME, '.cache')
// Node 20 has no cache. A folder that cannot be written is no error.
const { enableCompileCache } = module as { enableCompileCache?: (dir: string) => unknown }
if (isOwn(XDG_CACHE_HOME || HOME)) enableCompileCache?.(join(caches, 'eastguard'))

await import('./eg-cli.ts')
