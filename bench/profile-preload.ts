// Loaded into a broker before its program. SIGUSR2 writes the CPU profile since the previous signal
// to the directory in BENCH_PROFILE_DIR. Unlike --cpu-prof, this needs no clean exit.

import { renameSync, writeFileSync } from 'node:fs'
import { Session } from 'node:inspector'
import { join } from 'node:path'
import { isMainThread } from 'node:worker_threads'

if (isMainThread) {
  const file = join(process.env['BENCH_PROFILE_DIR'] ?? '.', `${process.pid}.cpuprofile`)
  const session = new Session()
  session.connect()
  session.post('Profiler.enable')
  session.post('Profiler.start')
  process.on('SIGUSR2', () =>
    session.post('Profiler.stop', (error, { profile }) => {
      if (error !== null) throw error
      // Write atomically, because the benchmark polls for this file.
      writeFileSync(`${file}.new`, JSON.stringify(profile))
      renameSync(`${file}.new`, file)
      session.post('Profiler.start')
    }),
  )
}
