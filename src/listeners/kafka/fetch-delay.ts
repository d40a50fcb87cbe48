// Delays the fetch of a consumer at the end of the log while the broker is busy
// (broker/read/read-delay.ts).

import { disconnected } from '../../broker/api.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import type { KafkaClientSession } from './handler.ts'

/**
 * For a fetch that continues at the end of all its partitions. Resolves with the rest of `maxWaitMs`.
 * Undefined if there is no delay.
 */
export function delayFetch(
  session: KafkaClientSession,
  maxWaitMs: number,
): Promise<number> | undefined {
  const { pacer, ports } = session
  const delayMs = Math.min(pacer.waitMs, maxWaitMs)
  if (delayMs <= 0 || readsSystemTopic(session)) return undefined
  const endMs = ports.clock.monotonic() + maxWaitMs
  return new Promise((resolve, reject) => {
    const end = (leftMs: number): void => {
      timer.cancel()
      resolve(leftMs)
    }
    const resume = (): void => end(endMs - ports.clock.monotonic())
    const timer = pacer.wait(delayMs, resume)
    session.delay({
      isFetch: true,
      onNextRequest: resume,
      finish: () => end(0),
      cancel() {
        timer.cancel()
        reject(disconnected())
      },
    })
  })
}

function readsSystemTopic({ fetches }: KafkaClientSession): boolean {
  for (const { reads } of fetches.topics.values()) {
    const [first] = reads.values()
    if (isSystemTopic(first?.view?.name ?? '')) return true
  }
  return false
}
