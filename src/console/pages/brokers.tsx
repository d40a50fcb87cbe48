// The brokers' resources, one broker's ranges, and the dialog that drains it.

import type { VNode } from 'preact'
import { showProgress } from '../../model/cluster/moves.ts'
import {
  coresBeside,
  countServers,
  groupedByServer,
  serverName,
  serverOfListed,
  unitAmong,
} from '../../model/cluster/servers.ts'
import type { ApiBrokerDetails, ApiBrokerRange, ApiBrokers } from '../../model/http-api.ts'
import { pathOf, post } from '../api.ts'
import { bytes, count, duration, partitionSpan, plural } from '../format.ts'
import { usePoll } from '../hooks.ts'
import { useDenied } from '../permissions.ts'
import { Action, type Plan } from '../ui/action.tsx'
import { Badge, Empty, Header, Note, PollStatus, Stats } from '../ui/layout.tsx'
import { BrokerLink, BrokerState, Link, serverColumn } from '../ui/links.tsx'
import { List, Table } from '../ui/table.tsx'
import { AfterDrains, CanStop } from './stopping.tsx'

const SILENT = 'A broker that is down reports no version, disk or memory.'
/** The share from which a meter looks like a warning. */
const HIGH = 0.85

function Meter({
  used,
  total,
}: {
  used: number | null | undefined
  total: number | undefined
}): VNode {
  if (typeof used !== 'number' || !total) return <span>–</span>
  const share = Math.min(1, used / total)
  return (
    <span class="meter">
      <span>
        {bytes(used)} <span class="muted">of {bytes(total)}</span>
      </span>
      <span
        class={share < HIGH ? 'track' : 'track high'}
        style={{ '--share': `${100 * share}%` }}
      />
    </span>
  )
}

function diskOf({ resources: of }: ApiBrokerDetails): VNode {
  return (
    <Meter
      used={of && Math.max(0, of.diskTotalBytes - of.diskFreeBytes)}
      total={of?.diskTotalBytes}
    />
  )
}

function memoryOf({ resources }: ApiBrokerDetails): VNode {
  return <Meter used={resources?.memoryBytes} total={resources?.memoryBudgetBytes} />
}

function Moves({ of }: { of: ApiBrokers | undefined }): VNode | null {
  const moves = of?.moves
  const progress = moves && showProgress(moves, bytes)
  if (!progress) return null
  return (
    <p class={moves.bytesWithoutRoom > 0 ? 'notice warn' : 'notice'}>The cluster has {progress}.</p>
  )
}

function planDrain(broker: ApiBrokerDetails, all: readonly ApiBrokerDetails[]): Plan {
  const cores = coresBeside(broker, all)
  const [first = broker] = cores
  const { nodeId, nodeNumber, displayName } = first
  const rangesHeld = cores.reduce((sum, core) => sum + core.rangesHeld, 0)
  const storedBytes =
    first.storedBytes === null
      ? null
      : cores.reduce((sum, core) => sum + (core.storedBytes ?? 0), 0)
  const subject = cores.length > 1 ? `Server ${serverName(broker, all)}` : `Broker ${nodeNumber}`
  const drain = (undo: boolean): Promise<unknown> =>
    post(`${pathOf('brokers', nodeId)}/drain`, { undo })
  const who = (
    <strong>
      {cores.length > 1
        ? `server ${serverName(broker, all)} with its ${cores.length} cores`
        : `broker ${nodeNumber} (${displayName})`}
    </strong>
  )
  if (broker.role === 'draining') {
    return {
      summary: <p>Stop draining {who}? It takes new replicas again.</p>,
      apply: () => drain(true).then(() => `${subject} is a member again.`),
    }
  }
  const others = countServers(
    all.filter((each) => !cores.includes(each) && each.role === 'member' && each.state === 'alive'),
    serverOfListed,
  )
  return {
    summary: (
      <>
        <p>
          Drain {who}? Its {plural(rangesHeld, 'active range')}
          {storedBytes !== null && ` and ${bytes(storedBytes)} of data`} move to other brokers. It
          keeps each replica until enough copies exist elsewhere, and you can end the drain at any
          time.
        </p>
        {others < 3 && (
          <p class="notice warn">
            Only {plural(others, `other ${unitAmong(all)}`)} can take them. Topics may be left with
            fewer copies, and the drain cannot finish for a topic whose min_insync_replicas is
            higher. Add a broker first if you can.
          </p>
        )}
      </>
    ),
    danger: 'Start draining',
    apply: () => drain(false).then(() => `${subject} is draining.`),
  }
}

export function BrokersPage(): VNode {
  const polled = usePoll<ApiBrokers>('brokers', 5000)
  const brokers = polled.data?.brokers
  return (
    <>
      <Header title="Brokers" note="Select one to see its ranges or to drain it" />
      <PollStatus of={polled} />
      <Moves of={polled.data} />
      {brokers && <AfterDrains brokers={brokers} />}
      {brokers && (
        <section class="card flush" aria-label="Brokers">
          <Table
            rows={groupedByServer(brokers)}
            keyOf={({ nodeId }) => nodeId}
            numeric={['Stored', 'Ranges led', 'Ranges held']}
            wide={['Broker', 'Disk', 'Memory']}
            columns={{
              ...serverColumn(brokers),
              Broker: (broker) => <BrokerLink broker={broker} />,
              State: (broker) => <BrokerState broker={broker} />,
              Version: ({ resources }) => resources?.version ?? '–',
              Disk: diskOf,
              Memory: memoryOf,
              Stored: ({ storedBytes }) => bytes(storedBytes),
              'Ranges led': ({ rangesLed }) => count(rangesLed),
              'Ranges held': ({ rangesHeld }) => count(rangesHeld),
            }}
          />
          <Note>
            Disk is the whole volume, and Stored is the broker's segments on it. Memory is the
            resident size against <code>memory_bytes</code>. The counts include system topics.{' '}
            {brokers.some(({ resources }) => resources === null) && SILENT}
          </Note>
        </section>
      )}
    </>
  )
}

function Ranges({ name }: { name: string }): VNode {
  return (
    <List<ApiBrokerRange>
      of="ranges"
      path={`${pathOf('brokers', name)}/ranges`}
      intervalMs={10_000}
      searchLabel="Search by topic"
      keyOf={({ topic, range }) => `${topic}/${range}`}
      numeric={['Segments']}
      wide={['Topic']}
      columns={{
        Topic: ({ topic }) => <Link to="topics" name={topic} />,
        Range: ({ range }) => range,
        'Partition span': partitionSpan,
        Role: ({ role }) => (
          <Badge tone={role === 'leader' ? 'good' : 'muted'}>
            {role === 'sealed' ? 'sealed only' : role}
          </Badge>
        ),
        Segments: ({ segments }) => count(segments),
      }}
      note={() => <Note>System topics, and topics that you may not describe, are not listed.</Note>}
    >
      This broker holds no segment of your topics.
    </List>
  )
}

export function BrokerPage({ name }: { name: string }): VNode {
  const polled = usePoll<ApiBrokers>('brokers')
  const denied = useDenied('cluster')
  const all = polled.data?.brokers
  const broker = all?.find(({ nodeNumber }) => String(nodeNumber) === name)
  if (all === undefined) return <PollStatus of={polled} />
  if (broker === undefined) return <Empty title="Broker not found">It may have been removed.</Empty>
  const { displayName, host, clientPort, rackLabel, resources } = broker
  const facts = [
    displayName,
    broker.core !== undefined && `core ${broker.core} of server ${serverName(broker, all)}`,
    host && `${host}:${clientPort}`,
    rackLabel && `rack ${rackLabel}`,
    resources && `up ${duration(resources.uptimeMs)}`,
  ]
  return (
    <>
      <Header
        title={`Broker ${name}`}
        note={
          <>
            {facts.filter(Boolean).join(' · ')} <BrokerState broker={broker} />
          </>
        }
      >
        <Action
          title={broker.role === 'draining' ? 'Stop draining' : `Drain ${unitAmong(all)}`}
          blocked={denied?.admin}
          review={() => planDrain(broker, all)}
        />
      </Header>
      <PollStatus of={polled} />
      <Moves of={polled.data} />
      {broker.role === 'draining' && <AfterDrains brokers={all} />}
      {broker.state === 'alive' && <CanStop broker={broker} brokers={all} />}
      {resources === null && <p class="notice warn">{SILENT}</p>}
      <Stats
        values={{
          Disk: diskOf(broker),
          Memory: memoryOf(broker),
          Stored: bytes(broker.storedBytes),
          Version: resources?.version ?? '–',
          'Ranges led': `${count(broker.rangesLed)} of ${count(broker.rangesHeld)}`,
          'Shards led': `${count(broker.shardsLed)} of ${count(broker.shards)}`,
        }}
      />
      <Ranges name={name} />
    </>
  )
}
