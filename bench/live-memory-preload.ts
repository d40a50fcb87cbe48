// Loaded into a measured process before its program: see live-memory.ts.

import { renameSync, writeFileSync } from 'node:fs'
import { liveMemoryFile } from './live-memory-file.ts'

process.on('SIGUSR2', () => {
  // Collect twice: objects finalized by the first pass are freed by the second.
  globalThis.gc?.()
  globalThis.gc?.()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  const file = liveMemoryFile(process.pid)
  // Write atomically, because the benchmark polls for this file.
  writeFileSync(`${file}.new`, String(heapUsed + arrayBuffers))
  renameSync(`${file}.new`, file)
})
