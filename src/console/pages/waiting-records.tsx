// The unfinished records of a group that uses `run`, and the dialogs that retry one or give it up.

import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { printable } from '../../base/printable.ts'
import { countUnfinished } from '../../model/group/lag.ts'
import type { RecordRequest } from '../../model/group/progress.ts'
import type { WaitingRecord } from '../../model/group/summary.ts'
import type { ApiGroupPartition, ApiGroupProgress } from '../../model/http-api.ts'
import { pathOf, post, queryOf, refusal } from '../api.ts'
import { count, dateTime, duration, plural, spans } from '../format.ts'
import { usePoll } from '../hooks.ts'
import { type Denied, requireGrant } from '../permissions.ts'
import { Action, type Plan } from '../ui/action.tsx'
import { Badge, Card, Failure, Stats } from '../ui/layout.tsx'
import { PAGE_ROWS, Pager, Table } from '../ui/table.tsx'
import { BatchChoice } from './batch-choice.tsx'
import { Preview } from './record.tsx'
import { type RecordKey, useKeys } from './waiting-keys.ts'

interface Props {
  readonly group: string
  readonly denied: Denied
}

interface RecordProps extends Props {
  readonly progress: ApiGroupProgress
  readonly record: WaitingRecord
}

function offsetsOf({ offset, lastOffset }: WaitingRecord): string {
  return lastOffset > offset ? `offsets ${offset}–${lastOffset}` : `offset ${offset}`
}

async function planRequest(
  action: RecordRequest['action'],
  { group, record, progress: { partitions } }: RecordProps,
  offset: number = record.offset,
): Promise<Plan> {
  const { topic, partition } = record
  await requireGrant('consume', topic)
  const topicId = partitions.find((each) => each.topic === topic)?.topicId ?? ''
  const isRetry = action === 'retry'
  return {
    summary: (
      <>
        <p>
          {isRetry ? `Retry ${offsetsOf(record)}` : `Give up offset ${offset}`} in partition{' '}
          {partition} of <strong>{topic}</strong>? A running group does so within seconds, and a
          stopped one when it starts.
        </p>
        {!isRetry && (
          <p class="notice warn">
            The record goes to the group's deadLetterTopic or onFailure, and is skipped if there is
            neither. {record.lastOffset > record.offset && 'The rest of its batch is tried again.'}{' '}
            This cannot be undone.
          </p>
        )}
      </>
    ),
    danger: isRetry ? undefined : 'Give up',
    async apply() {
      await post(`${pathOf('groups', group)}/${action}?${queryOf({ topicId })}`, {
        topic,
        partition,
        offset,
      })
      return 'The request was stored.'
    },
  }
}

function Requests(props: RecordProps): VNode {
  const { record, denied } = props
  const isBatch = record.lastOffset > record.offset
  const isGivenUp = record.state === 'given-up' || record.pendingRequest === 'give-up'
  const givenUp = isBatch
    ? 'a record of this batch was given up, and the others are tried again without a request'
    : 'this record was given up, which cannot be undone'
  return (
    <>
      <Action
        title={`Retry ${offsetsOf(record)}`}
        label="Retry"
        tone="small"
        blocked={denied.consume ?? (isGivenUp && givenUp)}
        review={() => planRequest('retry', props)}
      />
      <Action
        title={`Give up ${isBatch ? 'one of ' : ''}${offsetsOf(record)}`}
        label="Give up"
        tone="small"
        blocked={denied.consume}
        review={(field) =>
          planRequest('give-up', props, isBatch ? Number(field('offset')) : record.offset)
        }
      >
        {isBatch && <BatchChoice batch={record} />}
      </Action>
    </>
  )
}

function planRetryAll(group: string): Plan {
  return {
    summary: (
      <p>
        Retry all waiting records, including those that a handler has postponed, but not those that
        were given up? A running group does so within seconds, and a stopped one when it starts.
      </p>
    ),
    async apply() {
      const { records } = await post<{ records: number }>(
        `${pathOf('groups', group)}/retry-all`,
        {},
      )
      if (records === 0) throw refusal('no record was retried: they have finished or were given up')
      return `The request was stored for ${plural(records, 'record')}.`
    },
  }
}

function State({ record: { state, crashes, pendingRequest } }: { record: WaitingRecord }): VNode {
  return (
    <>
      <Badge tone={state === 'suspect' || state === 'alone' ? 'bad' : 'muted'}>{state}</Badge>
      {crashes > 0 && ` ${crashes} ${crashes === 1 ? 'crash' : 'crashes'}`}{' '}
      {pendingRequest !== null && <Badge tone="warn">{pendingRequest} requested</Badge>}
    </>
  )
}

function Key({ of }: { of: RecordKey | undefined }): VNode {
  if (typeof of !== 'object') return <em class="muted">{of ?? '–'}</em>
  return <Preview of={of.key} decoded={of.decodedKey} view="" length={40} />
}

function nextTry({ state, nextTryAtMs }: WaitingRecord): string {
  if (state === 'given-up') return '–'
  return nextTryAtMs !== null && nextTryAtMs > Date.now() ? dateTime(nextTryAtMs) : 'due'
}

function Records({ group, denied, progress }: Props & { progress: ApiGroupProgress }): VNode {
  const keyOf = useKeys(progress)
  return (
    <Table
      rows={progress.waitingRecords.items}
      keyOf={({ topic, partition, offset, lastOffset }) =>
        `${topic}/${partition}/${offset}/${lastOffset}`
      }
      numeric={['Partition', 'Offset', 'Attempts']}
      wide={['Topic']}
      detail={({ error }) =>
        error !== '' && (
          <span class="last-error">
            <span class="muted">Last error:</span>{' '}
            {error === null ? (
              <em>shown only with consume on the group and the topic</em>
            ) : (
              printable(error)
            )}
          </span>
        )
      }
      columns={{
        Topic: ({ topic }) => topic,
        Partition: ({ partition }) => partition,
        Offset: ({ topic, partition, offset, lastOffset }) => (
          <a href={`#/${pathOf('topics', topic)}/records?partition=${partition}&offset=${offset}`}>
            {lastOffset > offset ? `${offset}–${lastOffset}` : offset}
          </a>
        ),
        Key: (record) => <Key of={keyOf(record)} />,
        State: (record) => <State record={record} />,
        Attempts: ({ attempts }) => count(attempts),
        'Next try': nextTry,
        Actions: (record) => <Requests {...{ group, denied, progress, record }} />,
      }}
    />
  )
}

export function WaitingRecords({
  group,
  denied,
  lags,
}: Props & { lags: readonly ApiGroupPartition[] | undefined }): VNode {
  const [skip, setSkip] = useState(0)
  const { data, error } = usePoll<ApiGroupProgress>(
    `${pathOf('groups', group)}/progress?${queryOf({ skip, limit: PAGE_ROWS })}`,
  )
  useEffect(() => {
    if (data?.waitingRecords.items.length === 0) setSkip(0)
  }, [data])
  if (data === undefined || data.partitions.length === 0) return <Failure error={error} />
  const { oldestUnfinishedAgeMs: ageMs, waitingRecords } = data
  const full = data.partitions.filter(({ isFull }) => isFull)
  const fullIn = (topic: string): string =>
    `${topic}: ${spans(full.filter((each) => each.topic === topic).map(({ partition }) => partition))}`
  return (
    <>
      <Failure error={error} />
      <Stats
        values={{
          'Unfinished records': count(lags && countUnfinished(lags, data.partitions)),
          'Oldest unfinished record': ageMs === null ? '–' : ageMs === 0 ? 'none' : duration(ageMs),
          'Waiting records': count(waitingRecords.total),
        }}
      />
      {full.length > 0 && (
        <p class="notice warn">
          Too many keys are unfinished, so reading has paused in these partitions:{' '}
          {[...new Set(full.map(({ topic }) => topic))].map(fullIn).join('; ')}.
        </p>
      )}
      {waitingRecords.total > 0 && (
        <Card
          title="Waiting records"
          tools={
            <Action title="Retry all" blocked={denied.consume} review={() => planRetryAll(group)} />
          }
        >
          <Records group={group} denied={denied} progress={data} />
          <Pager skip={skip} total={waitingRecords.total} onSkip={setSkip} />
        </Card>
      )}
    </>
  )
}
