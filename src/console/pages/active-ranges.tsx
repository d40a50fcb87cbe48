// A topic's active ranges, and the dialogs that split and merge them.

import type { VNode } from 'preact'
import type { ApiRange, ApiResized, ApiTopic } from '../../model/http-api.ts'
import { changePath, post } from '../api.ts'
import { partitionSpan } from '../format.ts'
import { Action, type Plan } from '../ui/action.tsx'
import { Card } from '../ui/layout.tsx'
import { type Brokers, Replicas } from '../ui/links.tsx'
import { Table } from '../ui/table.tsx'
import { type TopicProps, typedIfCritical } from './topic-actions.tsx'

const EFFECT = 'Writes pause briefly. Keys, offsets and order do not change.'

function planSplit(
  topic: ApiTopic,
  { range, firstPartition, endPartition }: ApiRange,
  at: number,
): Plan {
  return {
    summary: (
      <p>
        Split range {range} of <strong>{topic.name}</strong> into partitions{' '}
        {partitionSpan({ firstPartition, endPartition: at })} and{' '}
        {partitionSpan({ firstPartition: at, endPartition })}? {EFFECT}
      </p>
    ),
    typed: typedIfCritical(topic),
    async apply() {
      const { ranges } = await post<ApiResized>(changePath(topic, 'split'), {
        range,
        at,
      })
      return `Split range ${range} into ranges ${ranges.join(' and ')}.`
    },
  }
}

function planMerge(topic: ApiTopic, first: ApiRange, second: ApiRange): Plan {
  const [left, right] = [first.range, second.range]
  return {
    summary: (
      <p>
        Merge ranges {left} and {right} of <strong>{topic.name}</strong> into one with partitions{' '}
        {partitionSpan({ ...first, endPartition: second.endPartition })}? {EFFECT}
      </p>
    ),
    typed: typedIfCritical(topic),
    async apply() {
      const { ranges } = await post<ApiResized>(changePath(topic, 'merge'), {
        left,
        right,
      })
      return `Merged ranges ${left} and ${right} into range ${ranges.join()}.`
    },
  }
}

export function ActiveRanges({ topic, denied, brokers }: TopicProps & { brokers: Brokers }): VNode {
  const active = topic.ranges
    .filter(({ state }) => state === 'active')
    .sort((a, b) => a.firstPartition - b.firstPartition)
  const blocked =
    denied.reshape ??
    (topic.policy['range_mode'] === 'fixed' &&
      'the ranges of a topic with range_mode fixed cannot change')
  const actionsOf = (row: ApiRange): VNode => {
    const { range, firstPartition: first, endPartition: end } = row
    const next = active[active.indexOf(row) + 1]
    return (
      <>
        {next && (
          <Action
            title={`Merge ranges ${range} and ${next.range}`}
            label={`Merge with ${next.range}`}
            tone="small"
            blocked={blocked}
            review={() => planMerge(topic, row, next)}
          />
        )}
        {end - first > 1 && (
          <Action
            title={`Split range ${range}`}
            label="Split"
            tone="small"
            blocked={blocked}
            review={(field) => planSplit(topic, row, Number(field('at')))}
          >
            <label>
              First partition of the second range
              <input
                name="at"
                type="number"
                min={first + 1}
                max={end - 1}
                defaultValue={Math.floor((first + end) / 2)}
                required
              />
            </label>
          </Action>
        )}
      </>
    )
  }
  return (
    <Card title="Active ranges">
      <Table
        rows={active}
        keyOf={({ range }) => String(range)}
        wide={['Actions']}
        columns={{
          Range: ({ range }) => range,
          Partitions: partitionSpan,
          Replicas: ({ segments }) => (
            <Replicas ids={segments.at(-1)?.replicas ?? []} brokers={brokers} />
          ),
          Actions: actionsOf,
        }}
      />
    </Card>
  )
}
