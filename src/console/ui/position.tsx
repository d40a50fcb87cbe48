// Form fields that choose a position in a topic: `start`, `at` and `partition`.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'

export function PositionFields({
  label,
  first,
}: {
  label: string
  first: 'earliest' | 'latest'
}): VNode {
  const [start, setStart] = useState<string>(first)
  return (
    <>
      <label>
        {label}
        <select
          name="start"
          value={start}
          onChange={(event) => setStart(event.currentTarget.value)}
        >
          <option value="latest">Latest</option>
          <option value="earliest">Earliest</option>
          <option value="offset">Offset</option>
          <option value="timestamp">Time</option>
        </select>
      </label>
      {start === 'offset' && (
        <label>
          Offset
          <input name="at" type="number" min={0} required />
        </label>
      )}
      {start === 'timestamp' && (
        <label>
          Local time
          <input name="at" type="datetime-local" step={1} required />
        </label>
      )}
      <label>
        Partition{start !== 'offset' && ' (optional)'}
        <input name="partition" type="number" min={0} required={start === 'offset'} />
      </label>
    </>
  )
}

export function positionOf(start: string, at: string): string | Record<string, number> {
  if (start === 'offset') return { offset: Number(at) }
  return start === 'timestamp' ? { timestamp: new Date(at).getTime() } : start
}
