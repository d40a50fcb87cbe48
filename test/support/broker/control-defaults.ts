import type { CoordinatorClient } from '../../../src/broker/range/types.ts'
import { NO_FAULTS } from '../../../src/model/cluster/faults.ts'

/** Defaults for a fake control plane: all brokers are healthy and no end can be forced. */
export const CONTROL_DEFAULTS: Pick<
  CoordinatorClient,
  | 'forceEnd'
  | 'resize'
  | 'reportLoad'
  | 'alerts'
  | 'diskFull'
  | 'isStopping'
  | 'degradedBrokers'
  | 'faults'
  | 'loadOf'
  | 'usageOf'
> = {
  forceEnd: () => ({ coordinator: undefined }),
  resize: () => ({ coordinator: undefined }),
  reportLoad: () => {},
  loadOf: () => ({ held: 0, led: 0 }),
  usageOf: (nodeId) => ({
    nodeId,
    rangesLed: 0,
    openReplicas: 0,
    writeBytesPerSecond: 0,
    storedBytes: 0,
  }),
  alerts: () => [],
  diskFull: () => false,
  isStopping: () => false,
  degradedBrokers: () => new Map(),
  faults: () => NO_FAULTS,
}
