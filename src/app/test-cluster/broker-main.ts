// The program of one broker of `startCluster`. It receives its configuration from the parent
// process, answers when it is ready, and exits when the parent is gone.

import { once } from 'node:events'
import { messageOf } from '../../base/errors.ts'
import { EXIT_OK, EXIT_REMOVED, fatalCode, startFailure } from '../broker/exit-codes.ts'
import { startLog } from '../broker/log.ts'
import { startLocalServer } from '../broker/start.ts'
import { packageVersion } from '../version.ts'
import { loadTestConfig } from './config.ts'

/** All brokers start together, so there is no need to wait long for more to join. */
const VIEW_STABLE_MS = 100

process.once('disconnect', () => process.exit(EXIT_OK))
const [given] = (await once(process, 'message')) as [Record<string, unknown>]
const loaded = loadTestConfig(given)
const log = startLog(loaded.config.logLevel)
const stopping = once(process, 'SIGTERM')
try {
  const broker = await startLocalServer({
    ...loaded,
    version: packageVersion(),
    log,
    processMetrics: true,
    viewStableMs: VIEW_STABLE_MS,
    stopping,
    hooks: {
      onFatal: (error) => process.exit(fatalCode(error)),
      onRemoved: () => process.exit(EXIT_REMOVED),
    },
  })
  process.send?.('ready')
  await stopping
  await broker.stop()
  process.exit(EXIT_OK)
} catch (error) {
  log.error(`the broker cannot run: ${messageOf(error)}`)
  process.exit(startFailure(error).code)
}
