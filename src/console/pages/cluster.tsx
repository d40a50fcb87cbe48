// Cluster health and the list of brokers.

import type { VNode } from 'preact'
import type { ApiBroker, ApiCluster } from '../../model/http-api.ts'
import { bytes, count } from '../format.ts'
import { usePoll } from '../hooks.ts'
import { Badge, Card, Header, PollStatus, Stats } from '../ui/layout.tsx'
import { Table } from '../ui/table.tsx'
import { TopicLink } from './topics.tsx'

const isAlive = ({ state }: ApiBroker): boolean => state === 'alive'

function healthOf(cluster: ApiCluster, hasWarnings: boolean): VNode {
  if (cluster.unavailable > 0 || cluster.shardsLed < cluster.shards)
    return <Badge tone="bad">Data unavailable</Badge>
  if (cluster.underReplicated > 0 || hasWarnings) return <Badge tone="warn">Degraded</Badge>
  return <Badge tone="good">Healthy</Badge>
}

function Brokers({ brokers }: { brokers: readonly ApiBroker[] }): VNode {
  return (
    <Card title="Brokers">
      <Table
        rows={brokers}
        numeric={['Ranges led', 'Stored']}
        columns={{
          Id: ({ nodeNumber }) => nodeNumber,
          Name: ({ displayName }) => <strong>{displayName}</strong>,
          State: (broker) => (
            <>
              <Badge tone={isAlive(broker) ? 'good' : 'bad'}>{broker.state}</Badge>{' '}
              {broker.role !== 'member' && <Badge tone="warn">{broker.role}</Badge>}{' '}
              {broker.diskFull && <Badge tone="bad">disk full</Badge>}
            </>
          ),
          Address: ({ host, clientPort }) => (
            <code>
              {host}:{clientPort}
            </code>
          ),
          Rack: ({ rackLabel }) => rackLabel || '–',
          'Ranges led': ({ rangesLed }) => count(rangesLed),
          Stored: ({ storedBytes }) => bytes(storedBytes),
        }}
      />
    </Card>
  )
}

export function ClusterPage(): VNode {
  const polled = usePoll<ApiCluster>('cluster')
  const cluster = polled.data
  if (cluster === undefined) return <PollStatus of={polled} />
  const brokers = cluster.brokers.filter(({ role }) => role !== 'removed')
  const hasWarnings = brokers.some((broker) => !isAlive(broker) || broker.diskFull)
  return (
    <>
      <Header title="Cluster" note={`${cluster.clusterId} · version ${cluster.version}`}>
        <span role="status">
          {polled.error ? <Badge tone="muted">Unknown</Badge> : healthOf(cluster, hasWarnings)}
        </span>
      </Header>
      <PollStatus of={polled} />
      <Stats
        values={{
          'Brokers alive': `${brokers.filter(isAlive).length} of ${brokers.length}`,
          'Shards with a leader': `${cluster.shardsLed} of ${cluster.shards}`,
          Topics: count(cluster.topics),
          Ranges: count(cluster.ranges),
          'Under-replicated': count(cluster.underReplicated),
          Unavailable: count(cluster.unavailable),
        }}
      />
      <Brokers brokers={brokers} />
      {cluster.issues.length > 0 && (
        <Card title="Unhealthy ranges">
          <Table
            rows={cluster.issues}
            columns={{
              Topic: ({ topic }) => <TopicLink name={topic} />,
              Range: ({ range }) => range,
              State: ({ kind }) => (
                <Badge tone={kind === 'unavailable' ? 'bad' : 'warn'}>{kind}</Badge>
              ),
              Cause: ({ why }) => why,
            }}
          />
        </Card>
      )}
    </>
  )
}
