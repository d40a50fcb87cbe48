// The one broker of the storage scenario.

import type { ServerSettings } from '../../../server/types.ts'
import { Machine, type Watcher } from '../../machine.ts'
import { BROKER_HOST, brokerSettings } from '../../settings.ts'
import type { World } from '../../world.ts'
import type { StoragePlan } from './plan.ts'

export function storageMachine(
  world: World,
  plan: StoragePlan,
  watcher: Watcher,
  onStart: () => void = () => {},
): Machine {
  const settings = brokerSettings(BROKER_HOST, plan.settings)
  const { walDirs = [''] } = plan
  let starts = 0
  const next = (): ServerSettings => ({
    ...settings,
    walDir: walDirs[starts++ % walDirs.length] ?? '',
  })
  return new Machine(world, { host: BROKER_HOST, settings: next, onStart }, watcher)
}
