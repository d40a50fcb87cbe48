// Form fields that choose a position in a topic: `start`, `at` and `partition`.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { dateTime } from '../format.ts'
import type { Fields } from '../hooks.ts'
import type { Parent } from './layout.tsx'

const STARTS = { latest: 'Latest', earliest: 'Earliest', offset: 'Offset', timestamp: 'Time' }

/** The children are further fields before the partition. */
interface PositionProps extends Parent {
  readonly label: string
  readonly first: string
  /** Other choices than the usual, by value. */
  readonly starts?: Readonly<Record<string, string>>
  /** The first offset, or time in ms. */
  readonly at?: string | undefined
  readonly partition?: string | undefined
}

interface TimeProps {
  readonly label: string
  readonly name: string
  readonly ms: string
  readonly required?: boolean
}

export function TimeField({ label, name, ms, required }: TimeProps): VNode {
  return (
    <label>
      {label}
      <input
        name={name}
        type="datetime-local"
        step={1}
        defaultValue={ms && dateTime(Number(ms)).replace(' ', 'T')}
        required={required}
      />
    </label>
  )
}

export function PositionFields({
  label,
  first,
  starts = STARTS,
  at,
  partition,
  children,
}: PositionProps): VNode {
  const [start, setStart] = useState(first)
  const initial = (start === first && at) || ''
  return (
    <>
      <label>
        {label}
        <select
          name="start"
          value={start}
          onChange={(event) => setStart(event.currentTarget.value)}
        >
          {Object.entries(starts).map(([value, text]) => (
            <option key={value} value={value}>
              {text}
            </option>
          ))}
        </select>
      </label>
      {start === 'offset' && (
        <label>
          Offset
          <input name="at" type="number" min={0} defaultValue={initial} required />
        </label>
      )}
      {start === 'timestamp' && <TimeField label="Local time" name="at" ms={initial} required />}
      {children}
      <label>
        Partition{start !== 'offset' && ' (optional)'}
        <input
          name="partition"
          type="number"
          min={0}
          defaultValue={partition ?? ''}
          required={start === 'offset'}
        />
      </label>
    </>
  )
}

export function positionOf(field: Fields): string | Record<string, number> {
  const start = field('start')
  if (start === 'offset') return { offset: Number(field('at')) }
  return start === 'timestamp' ? { timestamp: new Date(field('at')).getTime() } : start
}

export function partitionOf(field: Fields): { partition?: number } {
  return field('partition') === '' ? {} : { partition: Number(field('partition')) }
}
