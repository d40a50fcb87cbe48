// The Worker port in process. A call starts in a later turn, and messages are copied.

import type { BrokerPorts } from '../../broker/common/options.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Worker, WorkerHandler } from '../../ports/worker.ts'
import type { ServerPorts } from '../../server/types.ts'
import { digestHandler, filterHandler } from '../../server/workers.ts'
import { simCompute } from './compute.ts'

export function simWorker<Request, Response>(
  clock: Pick<Clock, 'nextTurn'>,
  handler: WorkerHandler<Request, Response>,
): Worker<Request, Response> {
  const worker = {
    running: true,
    async call(request: Request): Promise<Response> {
      const copy = structuredClone(request)
      if (worker.running) await new Promise<void>((resolve) => clock.nextTurn(resolve))
      if (!worker.running) throw new Error('the worker has ended')
      try {
        return structuredClone(await handler(copy))
      } catch (error) {
        worker.running = false
        throw error
      }
    },
    async stop(): Promise<void> {
      worker.running = false
    },
  }
  return worker
}

export function simCompactionWorker(clock: Clock): BrokerPorts['compactionWorker'] {
  return () => simWorker(clock, filterHandler(simCompute))
}

export function simDigestWorker(clock: Clock): ServerPorts['digestWorker'] {
  return () => simWorker(clock, digestHandler())
}
