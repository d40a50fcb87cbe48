// Cluster health, alerts, traffic and brokers.

import type { VNode } from 'preact'
import { useMemo } from 'preact/hooks'
import { type Margin, showMargin } from '../../model/cluster/margin.ts'
import { groupedByServer, type Unit, unitAmong } from '../../model/cluster/servers.ts'
import type { ApiAlerts, ApiBroker, ApiCluster, ApiTraffic } from '../../model/http-api.ts'
import { bytes, count, duration, sentence } from '../format.ts'
import { alertForConsole } from '../hints.ts'
import { useHistory, usePoll } from '../hooks.ts'
import { Badge, Card, Failure, Header, Note, PollStatus, Stats } from '../ui/layout.tsx'
import { BrokerLink, BrokerState, Link, serverColumn } from '../ui/links.tsx'
import { Plot } from '../ui/plot.tsx'
import { Table } from '../ui/table.tsx'
import { AfterDrains } from './stopping.tsx'
import { ratesBetween } from './traffic-rates.ts'

const isAlive = ({ state }: ApiBroker): boolean => state === 'alive'

function healthOf(cluster: ApiCluster, hasWarnings: boolean): VNode {
  if (cluster.unavailable > 0 || cluster.shardsLed < cluster.shards)
    return <Badge tone="bad">Data unavailable</Badge>
  if (cluster.underReplicated > 0 || hasWarnings) return <Badge tone="warn">Degraded</Badge>
  return <Badge tone="good">Healthy</Badge>
}

function Alerts({ alerts }: ApiAlerts): VNode {
  return (
    <Card title="Alerts">
      <Table
        rows={alerts.map(alertForConsole)}
        numeric={['For']}
        wide={['Alert', 'Details']}
        columns={{
          Alert: ({ name }) => <strong>{name}</strong>,
          State: ({ state, severity }) => (
            <Badge tone={state === 'pending' ? 'muted' : severity === 'critical' ? 'bad' : 'warn'}>
              {state}
            </Badge>
          ),
          Details: ({ message, hint }) => (
            <>
              {sentence(message)} <span class="muted">{sentence(hint)}</span>
            </>
          ),
          For: ({ activeMs }) => duration(activeMs),
        }}
      />
    </Card>
  )
}

function FaultTolerance({ unit }: { unit: Unit }): VNode {
  const { data: margin, error } = usePoll<Margin>('cluster/margin', 5000)
  return (
    <Card title="Fault tolerance">
      <Note>
        {error || margin === undefined ? (
          sentence(error?.message ?? 'asking the brokers')
        ) : (
          <>
            {margin.isReduced && <Badge tone="warn">Reduced</Badge>}{' '}
            <strong>The cluster can lose {showMargin(margin, unit)}.</strong>{' '}
            {sentence(margin.reason)}
          </>
        )}
      </Note>
    </Card>
  )
}

function Traffic(): VNode {
  const samples = useHistory(usePoll<ApiTraffic>('cluster/traffic').data, (sample) => sample)
  const { throughput, latency } = useMemo(() => {
    const rates = samples.map(({ atMs, value }, i) => ({
      atMs,
      ...ratesBetween(samples[i - 1]?.value, value),
    }))
    return {
      throughput: rates.map(({ atMs, throughput: value }) => ({ atMs, value })),
      latency: rates.map(({ atMs, latency: value }) => ({ atMs, value })),
    }
  }, [samples])
  return (
    <div class="plots">
      <Plot
        title="Throughput"
        series={['Written', 'Read']}
        points={throughput}
        format={(rate) => `${bytes(rate)}/s`}
      />
      <Plot title="Produce latency" series={['p50', 'p99']} points={latency} format={duration} />
    </div>
  )
}

function Brokers({ brokers }: { brokers: readonly ApiBroker[] }): VNode {
  return (
    <Card title="Brokers">
      <Table
        rows={groupedByServer(brokers)}
        numeric={['Ranges led', 'Stored']}
        wide={['Broker']}
        columns={{
          ...serverColumn(brokers),
          Broker: (broker) => <BrokerLink broker={broker} />,
          State: (broker) => <BrokerState broker={broker} />,
          Address: ({ host, clientPort }) =>
            clientPort === 0 ? (
              '–'
            ) : (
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
  const alerting = usePoll<ApiAlerts>('cluster/alerts', 5000)
  const alerts = alerting.data?.alerts ?? []
  const cluster = polled.data
  if (cluster === undefined) return <PollStatus of={polled} />
  const brokers = cluster.brokers.filter(({ role }) => role !== 'removed')
  const unhealthy = cluster.unavailable + cluster.underReplicated
  // A broker that does not answer may be one of those that it last counted as alive.
  const current = (figure: number): string => count(polled.error ? null : figure)
  const hasWarnings =
    alerts.some(({ state }) => state === 'firing') ||
    brokers.some((broker) => !isAlive(broker) || broker.diskFull)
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
          'Brokers alive': `${current(brokers.filter(isAlive).length)} of ${brokers.length}`,
          'Shards with a leader': `${current(cluster.shardsLed)} of ${cluster.shards}`,
          Topics: count(cluster.topics),
          'Active ranges': count(cluster.ranges),
          'Under-replicated': current(cluster.underReplicated),
          Unavailable: current(cluster.unavailable),
        }}
      />
      {!polled.error && <Failure error={alerting.error}>Alerts may be missing.</Failure>}
      {alerts.length > 0 && <Alerts alerts={alerts} />}
      <AfterDrains brokers={cluster.brokers} />
      <FaultTolerance unit={unitAmong(brokers)} />
      <Traffic />
      <Brokers brokers={brokers} />
      {unhealthy > 0 && (
        <Card title="Unhealthy ranges">
          <Table
            rows={cluster.issues}
            wide={['Topic', 'Cause']}
            columns={{
              Topic: ({ topic }) => <Link to="topics" name={topic} />,
              Range: ({ range }) => range,
              State: ({ kind }) => (
                <Badge tone={kind === 'unavailable' ? 'bad' : 'warn'}>{kind}</Badge>
              ),
              Cause: ({ why }) => why,
            }}
          />
          {cluster.issues.length < unhealthy && (
            <Note>
              Only {count(cluster.issues.length)} of {count(unhealthy)} problems are listed,
              unavailable ranges first.
            </Note>
          )}
        </Card>
      )}
    </>
  )
}
