#!/usr/bin/env node

// Starts `eg-cli` with Node's compile cache, because compiling takes much of a short command's time.
// Node's default folder is in /tmp, where another user could plant code.

import module from 'node:module'
import { join } from 'node:path'

const { XDG_CACHE_HOME, HOME } = process.env
const caches = XDG_CACHE_HOME || (HOME && join(HOME, '.cache'))
// Node 20 has no cache. A folder that cannot be written is no error.
const { enableCompileCache } = module as { enableCompileCache?: (dir: string) => unknown }
if (caches) enableCompileCache?.(join(caches, 'eastguard'))

await import('./eg-cli.ts')
