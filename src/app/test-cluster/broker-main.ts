// The program of one broker of `startCluster`. It receives its configuration from the parent
// process, answers when it is ready, follows the test's time, and exits when the parent is gone.

import { once } from 'node:events'
import { messageOf } from '../../base/errors.ts'
import { EXIT_OK, EXIT_REMOVED, fatalCode, startFailure } from '../broker/exit-codes.ts'
import { startLog } from '../broker/log.ts'
import { startLocalServer } from '../broker/start.ts'
import { BrokerTime } from '../test-time/broker-time.ts'
import { packageVersion } from '../version.ts'
import { type Config, loadTestConfig } from './config.ts'
import type { ChildMessage, ParentMessage } from './messages.ts'

/** All brokers start together, so there is no need to wait long for more to join. */
const VIEW_STABLE_MS = 100

process.once('disconnect', () => process.exit(EXIT_OK))
const send = (message: ChildMessage): void => void process.send?.(message)
const time = new BrokerTime(0)
const given = await new Promise<Config>((resolve) => {
  process.on('message', (message: ParentMessage) => {
    if (message.kind === 'start') return resolve(message.config)
    const { id, shiftMs, timeoutMs } = message
    void time
      .shiftTo(shiftMs, timeoutMs)
      .then((isDelivered) => send({ kind: 'shifted', id, isDelivered }))
  })
})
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
      onBroker: (started) => time.attach(started),
    },
  })
  send({ kind: 'ready', clusterId: broker.clusterId })
  await stopping
  await broker.stop()
  process.exit(EXIT_OK)
} catch (error) {
  log.error(`the broker cannot run: ${messageOf(error)}`)
  process.exit(startFailure(error).code)
}
