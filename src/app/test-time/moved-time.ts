// The total by which a test has moved the time, which its brokers and their clients follow.

import { setImmediate as nextTurn } from 'node:timers/promises'
import { EastGuardError } from '../../base/errors.ts'
import { durationAmbiguity, parseDuration } from '../../base/units.ts'
import { invalidArgument } from '../../client/validation/arguments.ts'
import { announceShift, offerShift } from '../../io/clock/time-shifts.ts'
import type { TestTime } from './types.ts'

/** It also refuses a timestamp that is passed as a duration. */
const STEP_MS_MAX = 20 * 365 * 86_400_000

export interface MovedTime extends TestTime {
  stop(): void
}

/** `shiftBrokers` must pass the total on before it yields. It resolves with whether nothing is due. */
export function movedTime(
  clusterId: string,
  initialMs: number,
  shiftBrokers: (shiftMs: number) => Promise<boolean>,
): MovedTime {
  let shiftMs = initialMs
  let isStopped = false
  const withdraw = offerShift(clusterId, () => shiftMs)
  const checkRunning = (): void => {
    if (isStopped) throw new EastGuardError('BROKER_STOPPED', 'advanceTime needs running brokers')
  }
  return {
    async advanceTime(duration) {
      const stepMs = stepOf(duration)
      // The caller may have been woken by a handler whose failure has not started its wait yet.
      await nextTurn()
      checkRunning()
      shiftMs += stepMs
      announceShift()
      if (await shiftBrokers(shiftMs)) return
      checkRunning()
      throw new EastGuardError('TIMEOUT', 'the time has moved, but due records are undelivered', {
        hint: 'restart the brokers that their topics need',
      })
    },
    now: () => Date.now() + shiftMs,
    stop() {
      isStopped = true
      withdraw()
    },
  }
}

function stepOf(duration: unknown): number {
  const isText = typeof duration === 'string'
  const ms = isText ? parseDuration(duration) : duration
  if (typeof ms === 'number' && ms >= 0 && ms <= STEP_MS_MAX) return Math.ceil(ms)
  const rule = "milliseconds or a duration such as '30m', from 0 to 20 years, are needed"
  throw invalidArgument('the duration', duration, (isText && durationAmbiguity(duration)) || rule)
}
