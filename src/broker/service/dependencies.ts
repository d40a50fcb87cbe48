// The parts of the broker that the services can use. They share one list, so that a new call needs
// no wiring.

import type { TopicId } from '../../model/ids.ts'
import type { DiskSpace } from '../../ports/disk.ts'
import type { RecordsApi } from '../api/records.ts'
import type { AuthOptions } from '../auth/options.ts'
import type { LeaderWatch } from '../forwarding/leader-watch.ts'
import type { TopicList } from '../listing/topic-list.ts'
import type { ClusterUsage } from '../listing/usage.ts'
import type { RemovalDeadlines } from '../maintenance/removal-deadlines.ts'
import type { MarginMeter } from '../margin/margin-meter.ts'
import type { DynamicConfig } from '../metadata/dynamic-config.ts'
import type { Monitor } from '../monitoring/monitor.ts'
import type { TopicTotals } from '../monitoring/topic-totals.ts'
import type { TopicUsageMeter } from '../monitoring/topic-usage.ts'
import type { RangeContext } from '../range/context.ts'
import type { CoordinatorClient } from '../range/types.ts'
import type { Recovery } from '../recovery/recovery.ts'
import type { Scrubber } from '../repair/scrubber.ts'
import type { Uses } from '../rpc/service-parts.ts'
import type { LogTopics } from '../schedules/log-topics.ts'
import type { ClusterKeys } from '../transport/encryption/cluster-keys.ts'
import type { KeyReloader } from '../transport/encryption/key-reloader.ts'
import type { TopicCreator } from './topic-creator.ts'

/** The cluster keys and the readiness that the broker reports in `describeProcesses`. */
export interface ProcessParts {
  readonly keys: ClusterKeys | undefined
  readonly keyReloader: KeyReloader | undefined
  /** Why the broker has not caught up, or that it is stopping. */
  readonly obstacle: () => string | undefined
}

export interface ServiceDeps
  extends Uses<'options' | 'ports' | 'wallClocks' | 'metadata' | 'store' | 'calls'> {
  readonly config: DynamicConfig
  readonly auth?: AuthOptions | undefined
  readonly context: RangeContext
  readonly control: CoordinatorClient
  readonly leaders: LeaderWatch
  /** Without authorisation or request metrics. */
  readonly records: RecordsApi
  readonly creator: TopicCreator
  readonly topicList: TopicList
  readonly scheduleLogs: LogTopics
  readonly topicUsage: TopicUsageMeter
  readonly clusterUsage: ClusterUsage
  readonly totals: TopicTotals
  readonly removals: RemovalDeadlines
  readonly scrubber: Scrubber
  readonly monitor: Monitor
  readonly process: ProcessParts
  readonly recovery: Recovery
  readonly margin: MarginMeter
  /** Deleted topics whose local files have not been removed yet. */
  readonly dropping: ReadonlyMap<TopicId, Promise<void>>
  space(): Promise<DiskSpace>
}
