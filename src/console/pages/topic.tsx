// One topic: its figures, tabs and main actions.

import type { VNode } from 'preact'
import type { ApiDescribedTopic, ApiTopic, WithUsage } from '../../model/http-api.ts'
import { pathOf } from '../api.ts'
import { bytes, count, dateTime } from '../format.ts'
import { usePoll } from '../hooks.ts'
import { type Denied, useDenied } from '../permissions.ts'
import { Badge, Header, PollStatus, Stats } from '../ui/layout.tsx'
import { GroupList } from './groups.tsx'
import { Partitions } from './partitions.tsx'
import { Policy } from './policy.tsx'
import { Publish } from './publish.tsx'
import { Ranges } from './ranges.tsx'
import { Records } from './records.tsx'
import { Removals } from './removals.tsx'
import { Schedules } from './schedules.tsx'
import { DeleteTopic } from './topic-actions.tsx'
import {
  rateText,
  recordsText,
  remoteFigures,
  retentionText,
  UNMEASURED,
  usesObjectStore,
} from './topic-figures.ts'

const TABS = {
  records: 'Records',
  scheduled: 'Scheduled',
  partitions: 'Partitions',
  groups: 'Groups',
  ranges: 'Ranges',
  policy: 'Policy',
}

function tabOf(tab: string, topic: WithUsage<ApiTopic>, denied: Denied): VNode {
  if (tab === 'partitions')
    return <Partitions topic={topic} denied={denied} hasGaps={topic.usage.recordsIsUpperBound} />
  if (tab === 'scheduled') return <Schedules topic={topic} denied={denied} />
  if (tab === 'groups') return <GroupList topic={topic.name} />
  if (tab === 'ranges') return <Ranges topic={topic} denied={denied} />
  if (tab === 'policy') return <Policy topic={topic} denied={denied} />
  return <Records topic={topic} denied={denied} />
}

export function TopicPage({ name, tab }: { name: string; tab: string }): VNode {
  const path = pathOf('topics', name)
  const polled = usePoll<ApiDescribedTopic>(path)
  const denied = useDenied('topic', name)
  const topic = polled.data
  const note = topic && (
    <>
      Cleanup policy: {topic.cleanupPolicy} · Created {dateTime(topic.createdAtMs).slice(0, 10)}{' '}
      {topic.tier === 'critical' && <Badge tone="warn">critical</Badge>}
    </>
  )
  return (
    <>
      <Header title={name} note={note ?? 'Topic'}>
        {topic && denied && (
          <>
            <DeleteTopic topic={topic} denied={denied} />
            <Publish topic={topic} denied={denied} />
          </>
        )}
      </Header>
      <PollStatus of={polled} />
      <Removals topic={name} />
      {topic && denied && (
        <>
          <Stats
            values={{
              Size: bytes(topic.usage.bytes),
              Records: recordsText(topic.usage),
              Rate: rateText(topic.usage),
              Partitions: count(topic.partitions),
              Replicas: topic.replicationFactor,
              Retention: retentionText(topic),
            }}
          />
          {usesObjectStore(topic) && <Stats values={remoteFigures(topic)} />}
          {topic.usage.records === null && <p class="muted">{UNMEASURED}</p>}
          <nav class="tabs" aria-label="Topic">
            {Object.entries(TABS).map(([id, label]) => (
              <a key={id} href={`#/${path}/${id}`} aria-current={tab === id && 'page'}>
                {label}
              </a>
            ))}
          </nav>
          {tabOf(tab, topic, denied)}
        </>
      )}
    </>
  )
}
