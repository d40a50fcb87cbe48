// The field that chooses one record of a waiting batch. Nothing is chosen at first, because the
// handler fails for the whole batch and only the user can tell which record is the cause.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { WaitingRecord } from '../../model/group/summary.ts'
import type { ApiRecordPage } from '../../model/http-api.ts'
import { usePoll } from '../hooks.ts'
import { PollStatus } from '../ui/layout.tsx'
import { PAGE_ROWS, Pager, Table } from '../ui/table.tsx'
import { Preview } from './record.tsx'
import { recordsPath } from './waiting-keys.ts'

const POLL_MS = 60_000

export function BatchChoice({ batch }: { batch: WaitingRecord }): VNode {
  const { offset: first, lastOffset: last } = batch
  const [chosen, setChosen] = useState('')
  const [skip, setSkip] = useState(0)
  const end = Math.min(last + 1, first + skip + PAGE_ROWS)
  const page = usePoll<ApiRecordPage>(recordsPath(batch, first + skip, end - first - skip), POLL_MS)
  return (
    <>
      <p>
        Offsets {first}–{last} wait as one batch. Choose the record that makes it fail; the others
        are tried again.
      </p>
      <PollStatus of={page} />
      <Table
        rows={page.data?.records.filter(({ offset }) => offset < end) ?? []}
        keyOf={({ offset }) => String(offset)}
        wide={['Value']}
        columns={{
          Offset: ({ offset }) => (
            <>
              <input
                type="radio"
                aria-label={`Offset ${offset}`}
                checked={chosen === String(offset)}
                onChange={() => setChosen(String(offset))}
              />{' '}
              {offset}
            </>
          ),
          Key: ({ key, decodedKey }) => (
            <Preview of={key} decoded={decodedKey} view="" length={20} />
          ),
          Value: ({ value, decodedValue }) => (
            <Preview of={value} decoded={decodedValue} view="" length={60} />
          ),
        }}
      />
      <Pager skip={skip} total={last - first + 1} onSkip={setSkip} />
      <label>
        Offset to give up
        <input
          name="offset"
          type="number"
          min={first}
          max={last}
          value={chosen}
          onInput={(event) => setChosen(event.currentTarget.value)}
          required
        />
      </label>
    </>
  )
}
