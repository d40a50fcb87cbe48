// The open transactions, their partitions, and the dialog that aborts one.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { ApiTransaction, ApiTransactionDetails } from '../../model/http-api.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import { get, pathOf, post } from '../api.ts'
import { duration, exactDuration, spans } from '../format.ts'
import { usePoll } from '../hooks.ts'
import { requireGrant } from '../permissions.ts'
import { Action, type Plan } from '../ui/action.tsx'
import { Badge, Header, Note, PollStatus } from '../ui/layout.tsx'
import { Link } from '../ui/links.tsx'
import { List, Table } from '../ui/table.tsx'

function Topics({ of: { topics } }: { of: ApiTransactionDetails }): VNode {
  if (topics.length === 0) return <p class="muted">It has no partitions that you may describe.</p>
  return (
    <Table
      rows={topics}
      wide={['Topic']}
      columns={{
        Topic: ({ topic }) => <Link to="topics" name={topic} />,
        Partitions: ({ partitions }) => spans(partitions),
      }}
    />
  )
}

function Partitions({ id }: { id: string }): VNode {
  const polled = usePoll<ApiTransactionDetails>(pathOf('transactions', id))
  return (
    <>
      <PollStatus of={polled} />
      {polled.data && <Topics of={polled.data} />}
    </>
  )
}

async function planAbort(id: string): Promise<Plan> {
  await requireGrant('produce', id, 'transactional-id')
  const path = pathOf('transactions', id)
  const found = await get<ApiTransactionDetails>(path)
  const { state, ageMs, startedAtMs, topics } = found
  if (state !== 'Ongoing')
    return { summary: <p>The outcome of this transaction is already decided.</p> }
  return {
    summary: (
      <>
        <p>
          Abort the transaction of <strong>{id}</strong>, which has been open for {duration(ageMs)}?
          Its records and offsets are discarded, and its producer's commit fails. This cannot be
          undone.
        </p>
        <Topics of={found} />
      </>
    ),
    danger: 'Abort transaction',
    typed: topics.find(({ tier, topic }) => tier === 'critical' && !isSystemTopic(topic))?.topic,
    apply: () =>
      post(`${path}/abort`, { startedAtMs }).then(() => `Aborted the transaction of ${id}.`),
  }
}

export function TransactionsPage(): VNode {
  const [expanded, setExpanded] = useState<string | undefined>(undefined)
  return (
    <>
      <Header title="Transactions" note="Open transactions, oldest first" />
      <List<ApiTransaction>
        of="open transactions"
        path="transactions"
        keyOf={({ transactionalId }) => transactionalId}
        numeric={['Producer id', 'Epoch', 'Age', 'Time-out']}
        wide={['Transactional id']}
        columns={{
          'Transactional id': ({ transactionalId }) => <code>{transactionalId}</code>,
          State: ({ state, ageMs, timeoutMs }) => (
            <Badge tone={ageMs > timeoutMs ? 'warn' : 'muted'}>{state}</Badge>
          ),
          'Producer id': ({ producerId }) => producerId,
          Epoch: ({ epoch }) => epoch,
          Age: ({ ageMs }) => duration(ageMs),
          'Time-out': ({ timeoutMs }) => exactDuration(timeoutMs),
          Partitions: ({ transactionalId: id }) => (
            <button
              type="button"
              class="small"
              aria-label={`Partitions of ${id}`}
              aria-expanded={id === expanded}
              onClick={() => setExpanded(id === expanded ? undefined : id)}
            >
              {id === expanded ? 'Hide' : 'Show'}
            </button>
          ),
          Action: ({ transactionalId: id }) => (
            <Action title={`Abort ${id}`} label="Abort" tone="small" review={() => planAbort(id)} />
          ),
        }}
        detail={({ transactionalId: id }) => id === expanded && <Partitions id={id} />}
        note={(rows) =>
          rows.length > 0 && (
            <Note>
              Readers of committed records wait for an open transaction, until it ends or times out.
            </Note>
          )
        }
      >
        Transactional ids that you may not describe are not listed.
      </List>
    </>
  )
}
