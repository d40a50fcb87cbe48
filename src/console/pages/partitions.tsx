// A topic's partitions with their offsets.

import type { VNode } from 'preact'
import type { ApiPartition } from '../../model/http-api.ts'
import { pathOf } from '../api.ts'
import { count } from '../format.ts'
import { Note } from '../ui/layout.tsx'
import { Replicas, useBrokers } from '../ui/links.tsx'
import { List } from '../ui/table.tsx'
import { AddPartitions, Compact, type TopicProps, Trim } from './topic-actions.tsx'
import { UNMEASURED } from './topic-figures.ts'

export function Partitions(props: TopicProps & { hasGaps: boolean }): VNode {
  const { topic, hasGaps } = props
  const path = pathOf('topics', topic.name)
  const brokers = useBrokers()
  return (
    <List<ApiPartition>
      of="partitions"
      path={`${path}/partitions`}
      intervalMs={2000}
      keyOf={({ partition }) => String(partition)}
      numeric={['Start', 'End', 'Records', 'Held back', 'Range']}
      tools={
        <>
          <h2>Partitions</h2>
          <AddPartitions {...props} />
          <Compact {...props} />
          <Trim {...props} />
        </>
      }
      columns={{
        Partition: ({ partition }) => (
          <a href={`#/${path}/records?partition=${partition}`}>{partition}</a>
        ),
        Start: ({ start }) => count(start),
        End: ({ end }) => count(end),
        Records: ({ start, end }) =>
          end === null ? '–' : `${hasGaps && end > start ? '≤ ' : ''}${count(end - start)}`,
        'Held back': ({ heldBack }) => (
          <span class={heldBack ? 'warn' : 'muted'}>{count(heldBack)}</span>
        ),
        Range: ({ range }) => range,
        Replicas: ({ replicas }) => <Replicas ids={replicas} brokers={brokers} />,
      }}
      note={(rows) => (
        <Note>
          The first replica leads. End is the offset of the next record.{' '}
          {rows.some(({ heldBack }) => heldBack) &&
            'Readers get the held-back records when an open transaction ends. '}
          {rows.some(({ end }) => end === null) && UNMEASURED}
        </Note>
      )}
    />
  )
}
