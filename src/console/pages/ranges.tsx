// A topic's ranges over its partitions and time, and the same segments as a table.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { ApiRange, ApiTopic } from '../../model/http-api.ts'
import { count, dateTime, partitionSpan } from '../format.ts'
import { Badge, Card } from '../ui/layout.tsx'
import { type Brokers, hueOf, Replicas, useBrokers } from '../ui/links.tsx'
import { Table } from '../ui/table.tsx'
import { ActiveRanges } from './active-ranges.tsx'
import { type Block, layOut, partitionAxis } from './range-layout.ts'
import type { TopicProps } from './topic-actions.tsx'

const percent = (share: number): string => `${share * 100}%`
const keyOf = ({ range, segment }: Pick<Block, 'range' | 'segment'>): string =>
  `${range.range}/${segment.segment}`

const stateOf = ({ state, replicas, missing }: Block['segment']): string =>
  missing ?? (replicas.length === 0 ? 'offloaded' : state)

function originOf({ parents }: ApiRange): string {
  if (parents.length === 0) return 'Created'
  return parents.length === 1 ? `Split from ${parents[0]}` : `Merged from ${parents.join(' and ')}`
}

function Segment({
  block,
  yOf,
  brokers,
}: {
  block: Block
  yOf: (partition: number) => number
  brokers: Brokers
}): VNode {
  const { range, segment, left, right } = block
  const names = segment.replicas.map((id) => brokers.get(id)?.displayName ?? id).join(', ')
  const place = names === '' ? 'In the object store' : `On ${names}`
  return (
    <div
      class={`segment ${stateOf(segment)}`}
      title={`Range ${range.range}, segment ${segment.segment}, partitions ${partitionSpan(range)}\nOpened ${dateTime(segment.openedAtMs)}\n${segment.missing ? `Its records are ${segment.missing}` : place}`}
      style={{
        ...hueOf(brokers.get(segment.replicas[0] ?? '')),
        left: percent(left),
        width: percent(right - left),
        top: percent(yOf(range.firstPartition)),
        height: percent(yOf(range.endPartition) - yOf(range.firstPartition)),
      }}
    >
      <div>
        <strong>Range {range.range}</strong>
        {segment.state === 'open' && (
          <span class="span">
            <span>
              {range.endPartition - range.firstPartition > 1 ? 'partitions' : 'partition'}{' '}
            </span>
            {partitionSpan(range)}
          </span>
        )}
        <Replicas ids={segment.replicas} brokers={brokers} />
        <small>
          {range.segments[0] === segment ? originOf(range) : `Segment ${segment.segment}`}
        </small>
      </div>
    </div>
  )
}

function Timeline({
  topic: { ranges, partitions },
  brokers,
}: {
  topic: ApiTopic
  brokers: Brokers
}): VNode {
  const [toScale, setToScale] = useState(false)
  const { blocks, ticks, omitted, nowX } = layOut(ranges, Date.now(), toScale)
  const { rows, yOf } = partitionAxis(ranges, partitions)
  const marks = new Set([0, 0.25, 0.5, 0.75].map((share) => Math.floor(share * partitions)))
  const scale = (
    <label class="inline">
      <input type="checkbox" checked={toScale} onChange={() => setToScale(!toScale)} />
      Time to scale
    </label>
  )
  return (
    <Card title="Ranges over time" tools={scale}>
      <div class="scroll">
        <div
          class="timeline"
          style={{ '--rows': rows }}
          role="img"
          aria-label="Segments by partition and time, as listed in the table below"
        >
          <span class="axis-title">Partition</span>
          {[...marks].map((at) => (
            <span key={at} class="y-tick" style={{ top: percent(yOf(at)) }}>
              {at}
            </span>
          ))}
          {blocks.map((block) => (
            <Segment key={keyOf(block)} block={block} yOf={yOf} brokers={brokers} />
          ))}
          {ticks.map(({ x, atMs }) => (
            <span key={atMs} class="x-tick" style={{ left: percent(x) }}>
              {dateTime(atMs).slice(5)}
            </span>
          ))}
          <span class="x-tick now" style={{ right: percent(1 - nowX) }}>
            now
          </span>
        </div>
      </div>
      <div class="bar">
        <span class="muted">
          Each block is a segment in its first replica's colour. Open segments are outlined.
          {omitted > 0 && ` ${count(omitted)} older segments are only in the table.`}
        </span>
        {[...brokers].map(([id, { displayName }]) => (
          <span key={id}>
            <Replicas ids={[id]} brokers={brokers} /> {displayName}
          </span>
        ))}
      </div>
    </Card>
  )
}

export function Ranges({ topic, denied }: TopicProps): VNode {
  const brokers = useBrokers()
  const rows = topic.ranges
    .flatMap((range) => range.segments.map((segment) => ({ range, segment })))
    .sort(
      ({ segment: a }, { segment: b }) =>
        a.state.localeCompare(b.state) || b.openedAtMs - a.openedAtMs,
    )
  return (
    <>
      <Timeline topic={topic} brokers={brokers} />
      <ActiveRanges topic={topic} denied={denied} brokers={brokers} />
      <Card title="Segments">
        <Table
          rows={rows}
          keyOf={keyOf}
          columns={{
            Range: ({ range }) => range.range,
            Partitions: ({ range }) => partitionSpan(range),
            Origin: ({ range }) => originOf(range),
            Segment: ({ segment }) => segment.segment,
            State: ({ segment }) => (
              <Badge tone={segment.state === 'open' ? 'good' : 'muted'}>{stateOf(segment)}</Badge>
            ),
            Replicas: ({ segment }) => <Replicas ids={segment.replicas} brokers={brokers} />,
            Opened: ({ segment }) => dateTime(segment.openedAtMs),
          }}
        />
      </Card>
    </>
  )
}
