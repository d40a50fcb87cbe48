// The parts of a broker that most of its services use. Each service names those that it needs.

import type { Scope } from '../../base/scope.ts'
import type { LogStore } from '../../storage/types.ts'
import type { BrokerOptions, BrokerPorts } from '../common/options.ts'
import type { WallClocks } from '../common/wall-clocks.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { TopicRuntimes } from '../range/topic-runtimes.ts'
import type { PeerCalls } from './peer-calls.ts'

interface ServiceParts {
  readonly scope: Scope
  readonly options: BrokerOptions
  readonly ports: BrokerPorts
  readonly wallClocks: WallClocks
  readonly metadata: MetadataLog
  readonly store: LogStore
  readonly runtimes: TopicRuntimes
  readonly calls: PeerCalls
}

export type Uses<Part extends keyof ServiceParts> = Pick<ServiceParts, Part>
