// Three brokers with a topic named `t`.

import type { RangeView } from '../../../../src/model/topic/metadata.ts'
import type { TopicPolicy } from '../../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { simulate } from '../../../support/simulate.ts'

export function withTopic(
  policy: Partial<TopicPolicy>,
  body: (cluster: Cluster, activeRanges: () => Promise<readonly RangeView[]>) => Promise<void>,
): Promise<void> {
  return simulate({ settings: { metadataShards: 1 } }, async (cluster) => {
    const { admin, brokers } = cluster
    await cluster.until(() =>
      brokers.every(({ shards }) => shards.view(0)?.members.voters.length === 3),
    )
    // A topic that is created at once rolls its first segment.
    await cluster.sleep(500)
    await admin.createTopic('t', { policy: { partitions: 8, replicationFactor: 3, ...policy } })
    await body(cluster, async () =>
      (await admin.describeTopic('t')).ranges.filter(({ state }) => state === 'active'),
    )
    await cluster.client.close()
  })
}
