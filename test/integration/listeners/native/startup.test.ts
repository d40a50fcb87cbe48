import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { test } from 'node:test'
import { systemClock } from '../../../../src/io/clock/system-clock.ts'
import { nodeStreams } from '../../../../src/io/tcp/node-streams.ts'
import { NativeListener } from '../../../../src/listeners/native/listener.ts'
import { simLog } from '../../../../src/sim/ports/log.ts'
import { simMetrics } from '../../../../src/sim/ports/metrics.ts'
import { LISTENER_LIMITS } from '../../../support/broker/lone-broker.ts'

test('before the broker is ready, the port is bound and connections are rejected at once', async () => {
  const clock = systemClock({ keepAlive: false })
  const ports = { streams: nodeStreams, clock, log: simLog(), metrics: simMetrics() }
  const listener = new NativeListener(ports, LISTENER_LIMITS)
  const { port } = await listener.listen({ host: '127.0.0.1', port: 0 })
  const socket = connect(port, '127.0.0.1')
  socket.resume()
  await new Promise((resolve) => socket.once('close', resolve).once('error', () => undefined))
  const second = nodeStreams.listen({ host: '127.0.0.1', port }, () => undefined)
  await assert.rejects(second, { message: /EADDRINUSE/ })
  await listener.stop(0)
  const again = await nodeStreams.listen({ host: '127.0.0.1', port }, () => undefined)
  await again.close()
  await listener.stop(0)
})
